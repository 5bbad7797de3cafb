package component_test

import (
	"context"
	"errors"
	"io/fs"
	"net"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/appliance/component"
	"roost/appliance/component/componenttest"
	"roost/appliance/spec"
)

type files map[string][]byte

func (f files) Read(name string) ([]byte, error) {
	if f[name] == nil {
		return nil, fs.ErrNotExist
	}
	return f[name], nil
}

func (f files) Write(name string, b []byte) error { f[name] = b; return nil }

// TestNaming renews a certificate for a new address of the site. It leaves the old one where the site cannot help, and
// asks again ten minutes later.
func TestNaming(t *testing.T) {
	now := time.Now()
	signer := componenttest.NewSigner(t)
	key, request, err := certificate.NewRequest()
	if err != nil {
		t.Fatal(err)
	}
	sign := func(request string, addresses ...string) string {
		var list []net.IP
		for _, a := range addresses {
			list = append(list, net.ParseIP(a))
		}
		chain, err := signer.Service(request, "one", list, now)
		if err != nil {
			t.Fatal(err)
		}
		return chain
	}
	first := sign(request, "10.77.0.2")
	keys := files{"server.key": key, "server.crt": []byte(first)}
	signs := []string{"10.77.0.2"} // as an earlier release does
	var away error
	asked := 0
	join := func(_ context.Context, r api.CredentialRequest) (*api.Credentials, error) {
		asked++
		return &api.Credentials{Certificates: map[string]string{"server": sign(r.Requests["server"], signs...)}}, away
	}
	var n component.SANRenewal
	look := func() {
		t.Helper()
		c := &spec.Config{SiteAddresses: []string{"10.77.0.100/24", "fd00:77::100/64"}}
		for _, s := range n.Steps(c, "server", keys, func() time.Time { return now }, join) {
			if s.Check(t.Context()) == nil {
				continue
			}
			if err := errors.Join(s.Apply(t.Context()), s.Check(t.Context())); err != nil {
				t.Error(err)
			}
		}
	}
	look()
	look()
	if asked != 1 || string(keys["server.crt"]) != first {
		t.Errorf("asked %d times, the certificate is another: %v", asked, string(keys["server.crt"]) != first)
	}
	now = now.Add(11 * time.Minute)
	away = errors.New("the site does not answer")
	look()
	now = now.Add(11 * time.Minute)
	away = nil
	signs = append(signs, "10.77.0.100", "fd00:77::100")
	look()
	if err := certificate.VerifyNames(keys["server.crt"], signs); err != nil || asked != 3 {
		t.Errorf("asked %d times: %v", asked, err)
	}
	now = now.Add(time.Hour)
	look()
	if asked != 3 {
		t.Error("a certificate that names all addresses is renewed")
	}
}

// TestServed gives certificates for the site's addresses to every controller, and to no other host.
func TestServed(t *testing.T) {
	for personality, want := range map[api.Personality]int{"controller": 2, "worker": 1} {
		by := component.Requester{
			Host: &api.Host{
				Personality: personality, Later: true,
				HostStatus: api.HostStatus{Addresses: []string{"10.77.0.2"}},
			},
			Config: &spec.Config{SiteAddresses: []string{"10.77.0.100/24"}},
		}
		if got := by.Served(); len(got) != want {
			t.Errorf("%s: got %v", personality, got)
		}
	}
}
