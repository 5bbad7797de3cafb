package control

import (
	"context"
	"crypto/ecdsa"
	"errors"
	"log/slog"
	"net/netip"
	"slices"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/store"
	"roost/images/depot/depottest"
	"roost/images/imagestest"
	"roost/images/release/releasetest"
	"roost/pxe"
)

// crowded is a boot server beside another one.
type crowded struct{ bootStub }

func (crowded) Err() error { return errors.New("its port is taken") }

func (crowded) State() pxe.State {
	return pxe.State{
		Foreign:  map[string][]pxe.Foreign{"eth0": {{Server: netip.MustParseAddr("10.0.0.9")}}},
		Free:     map[string]int{"eth0": 1},
		Repeated: map[string]time.Time{"52:54:00:00:00:02": time.Now().Add(-time.Minute)},
	}
}

// TestFactsArrive has the parts of a controller find something wrong, and looks what is stored of it.
func TestFactsArrive(t *testing.T) {
	t.Parallel()
	c := only(t, slog.New(slog.DiscardHandler))
	defer c.Close()
	c.releases.keys = []*ecdsa.PublicKey{&releasetest.Key(t).PublicKey}
	depottest.Publish(t, c.config.Depot, imagestest.Release("edge", "1"), releasetest.Key(t))
	c.provisioner = &provisioner{server: crowded{}}
	c.host.RecordContact("a", time.Now().Add(-time.Hour), &api.Report{})
	if _, err := c.store.Update(t.Context(), func(tx *store.Tx) error {
		h := store.Hosts().Get(tx, "a")
		h.Phase = api.InService
		h.Availability = api.Available
		store.Hosts().Put(tx, h)
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	if err := c.faults.Ensure(t.Context()); err != nil {
		t.Fatal(err)
	}
	found := kinds(t, c)
	for _, want := range []string{
		"release-untrusted", "boot-server-down", "boot-rival", "boot-addresses-short", "boot-repeated", // frozen: kinds
		"certificate-expired",
	} {
		if !slices.Contains(found, want) {
			t.Errorf("%s is not among %q", want, found)
		}
	}
}

func kinds(t *testing.T, c *Control) (found []string) {
	t.Helper()
	err := c.store.View(context.Background(), func(tx *store.Tx) error {
		for _, a := range store.Alarms().Scan(tx) {
			found = append(found, a.Kind)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return found
}
