package controlplane

import (
	"slices"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/component/componenttest"
	"roost/appliance/component/openstack/deployment"
	"roost/appliance/component/openstack/nova/novatest"
	"roost/appliance/component/openstack/openstacktest"
)

// TestVolumeNeverBecomesAnEmptyCloud follows the move, with a restart of the host at each stage.
func TestVolumeNeverBecomesAnEmptyCloud(t *testing.T) {
	n := novatest.New()
	mounted := false
	c := openstacktest.Controller().Config
	h := &Agent{Placed: openstacktest.Placed, HasGroup: func() bool { return mounted }}
	n.Attach(t, &h.Part, "controller-0")
	n.Placement.Cloud.Volume = api.Moving
	state := func() string {
		r, _ := h.newReconciler(c)
		if !h.Wanted(c) {
			return "stopped"
		}
		for _, step := range h.Steps(c) {
			if slices.Contains([]string{"move to the volume", "volume"}, step.Name) && step.Check(t.Context()) != nil {
				return step.Name
			}
		}
		units := layout{&r.Plan}.Units()
		i := slices.IndexFunc(units, func(u deployment.Service) bool { return u.Name == deployment.UnitDatabase })
		text := units[i].Unit().File().Text
		if strings.Contains(text, "BindPaths=/var/lib/openstack/mysql:") && !strings.Contains(text, unitMakeDatabase) {
			return "on the volume"
		}
		return "local"
	}
	expect := func(without, with string) {
		t.Helper()
		for group, want := range map[bool]string{false: without, true: with} {
			mounted = group
			if state() != want {
				t.Errorf("%s, mounted: %v: it is %s, want %s", n.Placement.Cloud.Volume, group, state(), want)
			}
		}
	}
	expect("local", "move to the volume")
	openstacktest.WriteFile(t, h.Root, movedDir, "")
	expect("stopped", "volume")
	n.Placement.Cloud.Volume = api.Moved
	expect("stopped", "volume")
	openstacktest.WriteFile(t, h.Root, deployment.VolumeDir+"/mysql/data/mysql", "")
	expect("stopped", "on the volume")
}

func TestFullVolume(t *testing.T) {
	for used, want := range map[uint64]string{
		80: "",
		90: "major openstack-volume-full openstack: 90 % of the volume with OpenStack's databases is used\n",
		99: "critical openstack-volume-full openstack: 99 % of the volume with OpenStack's databases is used\n",
	} {
		f := openstacktest.NewFaults()
		reportVolume(f, used, 100-used)
		if componenttest.Lines(t, f.Conditions()) != want {
			t.Errorf("got %v, want %s", f.Conditions(), want)
		}
	}
}
