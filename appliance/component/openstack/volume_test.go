package openstack

import (
	"slices"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/component/componenttest"
)

// TestVolumeNeverBecomesAnEmptyCloud follows the move, with a restart of the host at each stage.
func TestVolumeNeverBecomesAnEmptyCloud(t *testing.T) {
	n, mounted, c := newFakeNova(), false, controller().Config
	h := &Controller{Placed: placed, HasGroup: func() bool { return mounted }}
	n.attach(t, &h.Host, "controller-0")
	n.placement.Cloud.Volume = api.Moving
	state := func() string {
		b, _ := h.newReconciler(c)
		if !h.Wanted(c) {
			return "stopped"
		}
		for _, step := range h.Steps(c) {
			if slices.Contains([]string{"move to the volume", "volume"}, step.Name) && step.Check(t.Context()) != nil {
				return step.Name
			}
		}
		units := controlPlane{&b.plan}.units()
		i := slices.IndexFunc(units, func(u service) bool { return u.name == unitDatabase })
		text := units[i].unit().File().Text
		if strings.Contains(text, "BindPaths=/var/lib/openstack/mysql:") && !strings.Contains(text, unitMakeDatabase) {
			return "on the volume"
		}
		return "local"
	}
	expect := func(without, with string) {
		t.Helper()
		for group, want := range map[bool]string{false: without, true: with} {
			if mounted = group; state() != want {
				t.Errorf("%s, mounted: %v: it is %s, want %s", n.placement.Cloud.Volume, group, state(), want)
			}
		}
	}
	expect("local", "move to the volume")
	writeFile(t, h.Root, movedDir, "")
	expect("stopped", "volume")
	n.placement.Cloud.Volume = api.Moved
	expect("stopped", "volume")
	writeFile(t, h.Root, volumeDir+"/mysql/data/mysql", "")
	expect("stopped", "on the volume")
}

func TestFullVolume(t *testing.T) {
	for used, want := range map[uint64]string{
		80: "",
		90: "major openstack-volume-full openstack: 90 % of the volume with OpenStack's databases is used\n",
		99: "critical openstack-volume-full openstack: 99 % of the volume with OpenStack's databases is used\n",
	} {
		f := collect()
		if reportVolume(f, used, 100-used); componenttest.Lines(t, f.Conditions()) != want {
			t.Errorf("got %v, want %s", f.Conditions(), want)
		}
	}
}

// TestGrowthKeepsGuests: a restart of this unit would shut all VMs down.
func TestGrowthKeepsGuests(t *testing.T) {
	alone, spread := someHypervisor(), someHypervisor()
	spread.cloud, spread.ceph, spread.owner, spread.sharedDisks = &api.Cloud{}, &cephAccess{}, "10.0.0.9", true
	before, after := alone.libvirtUnits()[2], spread.libvirtUnits()[2]
	if before.name != unitGuests || before.unit().File() != after.unit().File() {
		t.Errorf("%s became %s", before.unit().File().Text, after.unit().File().Text)
	}
}
