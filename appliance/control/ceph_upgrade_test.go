package control

import (
	"testing"

	"roost/appliance/api"
	"roost/appliance/store"
	"roost/images"
)

func TestUpgradeCeph(t *testing.T) {
	r, _ := newCephRig(t)
	r.reportData(api.DataStatus{})
	r.placement()
	upgrade := func(dry bool) (*api.CephVersion, error) {
		return r.services.UpgradeCeph(t.Context(), r.ann, api.CephUpgradeRequest{Schema: 1, DryRun: dry})
	}
	if _, err := upgrade(false); !api.Conflict.In(err) {
		t.Errorf("without a new version: %v", err)
	}
	r.update(func(tx *store.Tx) {
		for _, h := range store.Hosts().List(tx) {
			h.Components = []api.Component{{Name: "ceph", State: api.Ready}}
			h.Monitor = &api.MonitorStatus{Exists: true}
			h.Software.Running = &api.Release{
				Declaration: images.Declare([]images.Component{{Name: "ceph", Version: "20.2.4"}}),
			}
			store.Hosts().Put(tx, h)
		}
	})
	for _, want := range []api.State{"", api.CephMonitors, api.CephMonitors} { // a dry run, the request, its repetition
		version, err := upgrade(want == "")
		r.check(err)
		if p := r.placement(); version.Series != "20" || p.Ceph.Stage != want || want == "" && p.CephSeries() != "18" {
			t.Errorf("the answer is %+v and the placement has %+v, want stage %q", version, p.Ceph, want)
		}
	}
}
