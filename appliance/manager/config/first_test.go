package config

import (
	"testing"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/store"
)

// TestFirstChangeAtLaterController reads a configuration that was never changed at one controller, and changes it at
// another.
func TestFirstChangeAtLaterController(t *testing.T) {
	o := newTown(t, map[string]*spec.Config{"c": {Shared: spec.Shared{NTP: servers("10.0.0.1")}}, "later": {}})
	if _, err := o.store.Update(t.Context(), func(tx *store.Tx) error {
		store.Hosts().Put(tx, &api.Host{ID: "c", Name: "c", Personality: "controller"})
		store.Hosts().Put(tx, &api.Host{ID: "later", Name: "later", Personality: "controller", Later: true})
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	later := New(Config{Store: o.store, Host: "later", Initial: &spec.Config{}})
	read, err := later.ShowSite(t.Context(), 0)
	if err != nil || len(read.NTP) != 1 {
		t.Fatalf("the later controller shows %+v, %v; want the first one's time server", read, err)
	}
	read.DNS = servers("10.0.0.53")
	if _, err := o.ChangeSite(t.Context(), ann, read); err != nil {
		t.Error(err)
	}
}
