package control

import (
	"crypto/ecdsa"
	"crypto/x509"
	"testing"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/appliance/store"
	"roost/appliance/trust"
)

// TestLateReader has the records encrypted while a controller that has joined did not report yet. It gets the key when
// it does, whatever the release on a third one. None is encrypted while a controller is about to return to the release
// before.
func TestLateReader(t *testing.T) {
	c := only(t, nil)
	defer c.Close()
	late, err := certificate.NewKey()
	if err != nil {
		t.Fatal(err)
	}
	reports := func(host string, key *ecdsa.PrivateKey, rollback string) {
		t.Helper()
		public, err := x509.MarshalPKIXPublicKey(key.Public())
		if err != nil {
			t.Fatal(err)
		}
		if _, err := c.store.Update(t.Context(), func(tx *store.Tx) error {
			store.Hosts().Put(tx, &api.Host{
				Schema: 1, ID: host, Name: host, Personality: "controller", Phase: api.InService,
				Software:      api.Software{Target: api.Target{Rollback: rollback}},
				HostStatus:    api.HostStatus{PublicKey: public},
				HostAdmission: api.HostAdmission{Fingerprint: trust.Fingerprint(key.Public())},
			})
			return nil
		}); err != nil {
			t.Fatal(err)
		}
	}
	reports("a", c.config.hostKey, "1")
	if err := c.enableEncryption(t.Context()); !api.Busy.In(err) {
		t.Errorf("while a controller rolls back: %v", err)
	}
	reports("a", c.config.hostKey, "")
	until(t, func() error { return c.enableEncryption(t.Context()) })
	reports("b", late, "")
	if _, err := c.store.Update(t.Context(), func(tx *store.Tx) error {
		store.Hosts().Put(tx, &api.Host{ID: "c", Name: "c", Personality: "controller", Phase: api.InService})
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	if err := c.share(t.Context(), "c"); !api.Busy.In(err) {
		t.Errorf("one that has not reported its key: %v", err)
	}
	if err := c.ensureControllers(t.Context()); err != nil {
		t.Fatal(err)
	}
	c.Close()
	s, err := store.Open(t.Context(), store.Config{Dir: c.config.Dir, Name: memberName, Unlock: unlock(late)})
	if err != nil {
		t.Fatal(err)
	}
	s.Close()
}
