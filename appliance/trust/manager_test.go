package trust_test

import (
	"crypto/x509"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/store"
	"roost/appliance/trust"
)

// desk is a manager of a new site.
type desk struct {
	store   *store.Store
	manager *trust.Manager
	root    *x509.Certificate
}

func newDesk(t *testing.T) *desk {
	t.Helper()
	s, err := store.Open(t.Context(), store.Config{Dir: t.TempDir(), Name: "c", Now: func() time.Time { return epoch }})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Close)
	_, controller := site(t)
	if _, err := s.Update(t.Context(), func(tx *store.Tx) error {
		store.Sites().Put(tx, &api.Site{Schema: 1, Name: "lab"})
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	return &desk{store: s, manager: trust.New(s, controller), root: controller.Root()}
}

// TestRenew: a host renews its certificate over the key that it has, as long as it is one.
func TestRenew(t *testing.T) {
	d := newDesk(t)
	key, err := trust.NewKey(epoch)
	if err != nil {
		t.Fatal(err)
	}
	request, err := (&trust.Identity{Node: key.Node}).Request()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := d.store.Update(t.Context(), func(tx *store.Tx) error {
		store.Hosts().Put(tx, &api.Host{
			Schema: 1, ID: "h1", Personality: "worker",
			HostAdmission: api.HostAdmission{Fingerprint: key.Fingerprint()},
		})
		store.Hosts().Put(tx, &api.Host{
			Schema: 1, ID: "h2", Personality: "worker",
			HostAdmission: api.HostAdmission{Fingerprint: "sha256:other"},
		})
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	chain, err := d.manager.Renew(t.Context(), "h1", request)
	if err != nil {
		t.Fatal(err)
	}
	if c := trust.Identify(state(t, chain), d.root); c.Kind != "node" || c.ID != "h1" ||
		c.Fingerprint != key.Fingerprint() {
		t.Errorf("the certificate is that of %+v", c)
	}
	for name, test := range map[string]struct {
		host, request string
		kind          api.Kind
	}{
		"another host":          {"h2", request, api.Denied},
		"a host that left":      {"h3", request, api.Denied},
		"a request that is cut": {"h1", request[:100], api.Invalid},
	} {
		if _, err := d.manager.Renew(t.Context(), test.host, test.request); !test.kind.In(err) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
