package control

import (
	"crypto/x509"
	"errors"
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/appliance/control/member"
	"roost/appliance/control/member/membertest"
	"roost/appliance/spec"
	"roost/appliance/store"
	"roost/appliance/trust"
	"roost/test/scenario"
)

// witnessed opens a controller whose store has a witness, and returns the witness's store and its configuration.
func witnessed(t *testing.T) (*Control, *store.Store, store.Config) {
	t.Helper()
	key, err := certificate.NewKey()
	if err != nil {
		t.Fatal(err)
	}
	root, err := trust.NewRoot("lab", key, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	places := membertest.Members(t, t.TempDir(), t.TempDir())
	place, err := member.Load(places[0].Dir)
	if err != nil {
		t.Fatal(err)
	}
	c, err := Open(t.Context(), Config{
		Dir: places[0].Dir, Authority: root, Registry: member.APIURL(place.URL), Site: api.Site{Name: "lab"},
		Self:    &api.Host{Schema: 1, ID: "a", Name: "a", Personality: "controller"},
		hostKey: key, membership: place,
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	config := places[1]
	config.Host = ""
	config.Witness = true
	config.Peer.Join = map[string]string{"a": place.URL}
	var witness *store.Store
	until(t, func() (err error) {
		if _, err = c.store.AddLearner(t.Context(), config.Name, config.Peer.URL); err == nil {
			witness, err = store.Open(t.Context(), config)
		}
		return err
	})
	return c, witness, config
}

// TestEncryptionForExistingWitness has a witness that joined before Kubernetes was encrypted. It loses its plain copy.
func TestEncryptionForExistingWitness(t *testing.T) {
	c, witness, config := witnessed(t)
	public, err := x509.MarshalPKIXPublicKey(c.config.hostKey.Public())
	if err != nil {
		t.Fatal(err)
	}
	h := api.Host{
		Schema: 1, ID: "a", Name: "a", Personality: "controller", Phase: api.InService,
		HostStatus:    api.HostStatus{PublicKey: public},
		HostAdmission: api.HostAdmission{Fingerprint: trust.Fingerprint(c.config.hostKey.Public())},
	}
	k := spec.Kubernetes{}
	reconcile := func() (alarm string, encrypted bool) {
		t.Helper()
		_, err := c.store.Update(t.Context(), func(tx *store.Tx) error {
			h := h
			k := k
			store.Hosts().Put(tx, &h)
			store.Configs().PutAs(tx, "a", &spec.Config{
				Shared: spec.Shared{Components: spec.Components{Kubernetes: &k}},
			})
			store.Votes().PutAs(tx, "b", &api.Member{Host: "b", Witness: true})
			return nil
		})
		err = errors.Join(err, c.ensureEncryption(t.Context()), c.store.View(t.Context(), func(tx *store.Tx) error {
			for _, a := range store.Alarms().List(tx) {
				if a.State != api.Cleared && a.QuietSince.IsZero() {
					alarm = a.Text
					scenario.SawAlarm(t, a.Kind)
				}
			}
			encrypted = tx.GuestEncrypted()
			return nil
		}))
		if err != nil {
			t.Fatal(err)
		}
		return alarm, encrypted
	}
	h.Software.Rollback = "1"
	if alarm, encrypted := reconcile(); encrypted || alarm == "" {
		t.Fatalf("while the controller rolls back: encrypted %v, alarm %q", encrypted, alarm)
	}
	h.Software.Rollback = ""
	until(t, func() error {
		if alarm, encrypted := reconcile(); alarm != "" || !encrypted || len(c.store.Members(t.Context())) != 1 {
			return fmt.Errorf("encrypted %v, alarm %q, members %v", encrypted, alarm, c.store.Members(t.Context()))
		}
		return nil
	})

	witness.Close()
	if err := store.MoveAside(config.Dir, time.Now()); err != nil {
		t.Fatal(err)
	}
	until(t, func() (err error) {
		if _, err = c.store.AddLearner(t.Context(), config.Name, config.Peer.URL); err == nil {
			witness, err = store.Open(t.Context(), config)
		}
		return err
	})
	defer witness.Close()
	if old, err := filepath.Glob(filepath.Join(config.Dir, "*damaged*")); err != nil || len(old) > 0 {
		t.Errorf("the witness keeps %q, %v", old, err)
	}
	if alarm, _ := reconcile(); alarm != "" || len(c.store.Members(t.Context())) != 2 {
		t.Errorf("after it joined again: alarm %q, members %v", alarm, c.store.Members(t.Context()))
	}
}
