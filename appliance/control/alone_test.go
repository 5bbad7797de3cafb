package control

import (
	"crypto/x509"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/certificate"
	"roost/appliance/linux"
	"roost/appliance/store"
	"roost/appliance/trust"
	"roost/images/durable"
)

// TestLastController loses one of two voters, and has a person make the other one the only controller.
func TestLastController(t *testing.T) {
	root := t.TempDir()
	u := NewUnit(root, slog.New(slog.DiscardHandler))
	u.Boot = &linux.Boot{}
	confirm := func(typed, want string) *place {
		t.Helper()
		p, err := u.confirmAlone(strings.NewReader(typed), io.Discard)
		if text := fmt.Sprint(err); !strings.Contains(text, want) {
			t.Errorf("typed %q: %v, want %s", typed, err, want)
		}
		return p
	}
	confirm("lab\n", "it controls no site")
	key, err := trust.Enrol(time.Now())
	if err != nil {
		t.Fatal(err)
	}
	identity, err := durable.Open(filepath.Join(root, linux.IdentityDir), 0o600)
	if err != nil {
		t.Fatal(err)
	}
	if err := key.Save(
		identity, &api.Assignment{Site: "lab", Host: "a", Name: "controller-0", Authority: "chain"},
	); err != nil {
		t.Fatal(err)
	}
	confirm("lab\n", "the only controller of site lab already")

	places := placesOf(t, filepath.Join(root, linux.ControlDir), t.TempDir())
	confirm("\n", "nothing was changed")
	confirm("lad\n", "nothing was changed")
	p := confirm("lab\n", "<nil>")
	loseSecond(t, places)
	accepted := time.Now().AddDate(10, 0, 0).UnixMicro() // from a controller that went on alone under a wrong clock
	if err := identity.Write("epoch.json", fmt.Appendln(nil, accepted)); err != nil {
		t.Fatal(err)
	}
	if err := u.alone(t.Context(), p); err != nil {
		t.Fatal(err)
	}
	s, err := store.Open(t.Context(), places[0])
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	if err := s.View(t.Context(), func(tx *store.Tx) error {
		told := func(r *api.Record) bool { return r.Action == "make controller the only one" && r.Subject == "host/a" }
		if lines := store.Records().List(tx); !slices.ContainsFunc(lines, told) {
			t.Errorf("audit record %+v", lines)
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	if epoch, err := s.Epoch(t.Context()); err != nil || epoch <= accepted {
		t.Errorf("epoch %d after this host accepted %d: %v", epoch, accepted, err)
	}
	if members := s.Members(t.Context()); len(members) != 1 {
		t.Errorf("members %+v", members)
	}
}

// placesOf gives two controllers places on the loopback, and returns how their stores are opened.
func placesOf(t *testing.T, dirs ...string) (out []store.Config) {
	t.Helper()
	authority, err := certificate.NewKey()
	if err != nil {
		t.Fatal(err)
	}
	ca, err := certificate.Issuer{Key: authority}.Sign(
		&x509.Certificate{BasicConstraintsValid: true, IsCA: true, KeyUsage: x509.KeyUsageCertSign},
		authority.Public(), time.Now(), certificate.LifeRoot,
	)
	if err != nil {
		t.Fatal(err)
	}
	net := fmt.Sprintf("127.%d.%d.", 1+rand.IntN(250), rand.IntN(250)) // that no other process uses
	// All have the same key, so none needs an endorsement.
	key, request, err := certificate.NewRequest()
	if err != nil {
		t.Fatal(err)
	}
	for i, dir := range dirs {
		public, err := certificate.RequestedKey(request)
		if err != nil {
			t.Fatal(err)
		}
		cert, err := certificate.Issuer{Certificate: ca, Key: authority}.Sign(
			&x509.Certificate{DNSNames: []string{store.PeerName}}, public, time.Now(), certificate.LifeLeaf,
		)
		if err != nil {
			t.Fatal(err)
		}
		p, err := keepPlace(dir, key, &api.Membership{
			Name: string(rune('a' + i)), URL: fmt.Sprintf("https://%s%d:7444", net, i+1),
			Certificate: certificate.Encode(cert), Authority: certificate.Encode(ca),
		})
		if err != nil {
			t.Fatal(err)
		}
		out = append(out, store.Config{Dir: dir, Name: p.Member, Host: p.Member, Peer: p.peer(dir)})
	}
	return out
}

// loseSecond makes a store of two voters, and closes both.
func loseSecond(t *testing.T, places []store.Config) {
	t.Helper()
	first, err := store.Open(t.Context(), places[0])
	if err != nil {
		t.Fatal(err)
	}
	defer first.Close()
	again := func(f func() error) {
		t.Helper()
		err := f()
		for deadline := time.Now().Add(time.Minute); api.Busy.In(err) && time.Now().Before(deadline); err = f() {
			linux.Sleep(t.Context(), 50*time.Millisecond)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	again(func() error { _, err := first.Invite(t.Context(), places[1].Name, places[1].Peer.URL); return err })
	places[1].Peer.Join = map[string]string{places[0].Name: places[0].Peer.URL}
	second, err := store.Open(t.Context(), places[1])
	if err != nil {
		t.Fatal(err)
	}
	defer second.Close()
	again(func() error { return first.Promote(t.Context(), places[1].Name) })
}
