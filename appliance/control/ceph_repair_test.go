package control

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/store"
)

func TestRepairCeph(t *testing.T) {
	r, _ := newCephRig(t)
	request := func(osd, refusal string) *api.CephRepair {
		t.Helper()
		r.now = r.now.Add(time.Second)
		repair, err := r.services.RepairCeph(t.Context(), r.ann,
			api.CephRepairRequest{Schema: 1, Action: api.RecreateOSD, Host: "first", OSD: osd})
		if (err == nil) != (refusal == "") || !strings.Contains(fmt.Sprint(err), refusal) {
			t.Fatalf("got %v, want %q", err, refusal)
		}
		return repair
	}
	edit := func(change func(*api.Host)) {
		r.update(func(tx *store.Tx) {
			h := store.Hosts().Get(tx, "first")
			change(h)
			store.Hosts().Put(tx, h)
		})
	}
	request("1", "such as osd.3")
	request("osd.1", "no Ceph cluster")
	r.reportData(api.DataStatus{})
	if !r.placement().AutoOSDMemory {
		t.Error("a new site has the former default of osdMemory")
	}
	edit(func(h *api.Host) { h.Components = []api.Component{{Name: "ceph"}} })
	first := request("osd.1", "")
	if again := request("osd.1", ""); again.ID != first.ID || r.placement().Repair == nil {
		t.Errorf("the repair %+v was repeated as %+v", first, again)
	}
	request("osd.2", "in progress")
	edit(func(h *api.Host) { h.CephRepair = &api.CephRepairResult{ID: first.ID} })
	request("osd.2", "")
	r.now = r.now.Add(api.CephRepairPeriod)
	if r.placement().Repair != nil {
		t.Error("the expired repair remains")
	}
}
