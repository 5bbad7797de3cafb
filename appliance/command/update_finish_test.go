package command

import (
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/images"
)

func TestUpgradeStep(t *testing.T) {
	host := func(version string, stage api.State) (h api.Host) {
		h.Phase = api.InService
		h.Components = []api.Component{{Name: "ceph"}}
		h.Data = &api.DataStatus{OSDs: 1}
		h.Software.Running = &api.Release{
			Declaration: images.Declare([]images.Component{{Name: "ceph", Version: version}}),
		}
		h.CephStage = stage
		return h
	}
	for _, c := range []struct {
		stage api.State
		hosts []api.Host
		want  string
		done  bool
	}{
		{api.CephOSDs, []api.Host{host("20.2", api.CephOSDs)}, "starting", false},
		{api.CephOSDs, []api.Host{host("20.2", api.CephManagers), host("18.2", "")}, "starting", false},
		{api.CephOSDs, []api.Host{host("20.2", api.CephOSDs), host("18.2", "")}, "roost update start", true},
		{"", nil, "runs version 20", true},
	} {
		step, done := upgradeStep(&api.SiteServices{
			Placement:  &api.Placement{Ceph: api.CephVersion{Series: "20", Stage: c.stage}},
			Operations: []api.Operation{{Kind: api.Upgrade, Step: "starting"}},
		}, c.hosts)
		if !strings.Contains(step, c.want) || done != c.done {
			t.Errorf("got %q and %v, want %q and %v", step, done, c.want, c.done)
		}
	}
}
