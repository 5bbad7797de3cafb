package control

import (
	"fmt"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/store"
	"roost/images"
)

// TestReserveFollowsUpdate has a site from before ceph.osdMemory, whose hosts then commit this release.
func TestReserveFollowsUpdate(t *testing.T) {
	r, _ := newCephRig(t)
	setLevel := func(level images.Level) {
		r.update(func(tx *store.Tx) {
			for _, h := range store.Hosts().List(tx) {
				h.Level = level
				store.Hosts().Put(tx, h)
			}
		})
	}
	setLevel(0)
	r.update(func(tx *store.Tx) {
		p := store.Placement(tx).Clone()
		p.AutoOSDMemory = false
		store.Placements().Put(tx, p)
	})
	if r.placement().AutoOSDMemory {
		t.Fatal("the reserve is in effect before the update")
	}
	var operations []api.Operation
	r.update(func(tx *store.Tx) { operations = r.services.Operations(tx) })
	if !strings.Contains(fmt.Sprint(operations), "the default of ceph.osdMemory waits") {
		t.Errorf("the site has the operations %+v", operations)
	}
	setLevel(images.CurrentLevel)
	if !r.placement().AutoOSDMemory {
		t.Error("the reserve is not in effect after the update")
	}
	r.update(func(tx *store.Tx) {
		records := store.Records().List(tx)
		if last := records[len(records)-1]; !strings.Contains(last.Detail, "ceph.osdMemory has its default auto") {
			t.Errorf("the last audit record is %+v", last)
		}
	})
}

// TestOSDCapAwaitsBothSlots has a site of release 0.4, one of whose hosts can return to that release.
func TestOSDCapAwaitsBothSlots(t *testing.T) {
	r, _ := newCephRig(t)
	if !r.placement().CapOSDMemory {
		t.Error("a new site has no cap")
	}
	current := &api.Release{Declaration: images.Declare(nil)}
	earlier := &api.Release{Declaration: &images.Declaration{}}
	setWorker := func(software api.Software) {
		r.update(func(tx *store.Tx) {
			for _, h := range store.Hosts().List(tx) {
				h.Level = images.CurrentLevel
				h.Software = api.Software{Running: current}
				if h.Name == "w" {
					h.Software = software
				}
				store.Hosts().Put(tx, h)
			}
		})
	}
	r.update(func(tx *store.Tx) {
		p := store.Placement(tx).Clone()
		p.CapOSDMemory = false
		store.Placements().Put(tx, p)
	})
	for _, stage := range []struct {
		name     string
		software api.Software
		capped   bool
	}{
		{"0.4 in the other slot", api.Software{Running: current, Fallback: earlier}, false},
		{"an update", api.Software{Running: current, Target: api.Target{Wanted: current}}, false},
		{"0.4 in no slot", api.Software{Running: current, Fallback: current}, true},
		{"0.4 is installed again", api.Software{Running: earlier}, true},
	} {
		setWorker(stage.software)
		if got := r.placement().CapOSDMemory; got != stage.capped {
			t.Errorf("%s: the cap is %v", stage.name, got)
		}
	}
}
