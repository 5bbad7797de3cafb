package site

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"roost/appliance/api/certificate"
	"roost/appliance/client"
	"roost/appliance/manager/host"
	"roost/appliance/trust"
	"roost/images"
	"roost/images/durable"
)

// TestRetiredController installs a site's controller anew and then starts its former disk at the same address: people
// and hosts who have heard of the new one do not believe the old one, also after their own restart.
func TestRetiredController(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	former := l.machine(0)
	l.found(t.Context(), former)
	l.startController(former)

	file := filepath.Join(t.TempDir(), "lab.json")
	own := client.Context{
		Site:        "lab",
		URL:         l.file.Controller,
		Root:        l.file.Root,
		Certificate: l.secrets.OperatorCertificate,
		Key:         string(l.secrets.OperatorKey),
	}
	if err := own.Save(file); err != nil {
		t.Fatal(err)
	}
	dir, err := durable.Open(t.TempDir(), 0o600)
	if err != nil {
		t.Fatal(err)
	}
	callers := map[string]func() (*client.Client, error){
		"a person": func() (*client.Client, error) { return client.Open(file) },
		"a host":   func() (*client.Client, error) { return host.Connect(former.identity, dir) },
	}
	ask := func(believed bool) {
		t.Helper()
		for name, connect := range callers {
			site, err := connect()
			if err != nil {
				t.Fatal(err)
			}
			_, err = site.Site(t.Context())
			site.Close()
			if (err == nil) != believed || err != nil && !strings.Contains(err.Error(), "was retired from the site") {
				t.Errorf("%s: %v, want it believed: %v", name, err, believed)
			}
		}
	}
	restart := func(m *machine) {
		t.Helper()
		l.stop()
		l.stop = nil
		l.startController(m)
	}
	ask(true)
	restart(l.reinstalled(former))
	ask(true)
	restart(former)
	ask(false)
}

// reinstalled is the machine with a new authority and an empty store.
func (l *lab) reinstalled(m *machine) *machine {
	l.t.Helper()
	rootKey, err := trust.ParseKey(l.secrets.RootKey)
	if err != nil {
		l.t.Fatal(err)
	}
	root, err := trust.OpenAuthority([]byte(l.file.Root), rootKey)
	if err != nil {
		l.t.Fatal(err)
	}
	key, err := certificate.NewKey()
	if err != nil {
		l.t.Fatal(err)
	}
	a := *m.identity.Assignment
	a.Retired = []images.Digest{trust.Fingerprint(m.identity.Authority.Public())}
	a.Authority, err = root.Intermediate(key.Public(), a.Host, time.Now())
	if err != nil {
		l.t.Fatal(err)
	}
	out := l.machine(0)
	out.dir += "-new"
	out.identity = &trust.Identity{Assignment: &a, Node: m.identity.Node, Chain: m.identity.Chain, Authority: key}
	return out
}
