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
