package config

import (
	"slices"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/spec"
)

func TestDiskWarnings(t *testing.T) {
	type disks = []spec.CephDisk
	a := spec.CephDisk{Host: "c1", Path: "/dev/a"}
	later := spec.CephDisk{Host: "c9", Path: "/dev/a"}
	gone := a
	leaving := a
	gone.Gone = true
	leaving.Leave = true
	inventory := func(string) *api.Inventory { return &api.Inventory{Disks: []api.Disk{{Path: a.Path}}} }
	if got := diskWarnings(nil, inventory, &spec.Ceph{}, nil); len(got) != 1 || !strings.Contains(got[0], "Ceph off") {
		t.Errorf("without ceph: got %q", got)
	}
	for _, test := range []struct {
		have, next disks
		want       []string
	}{
		{nil, disks{a}, nil},
		{nil, disks{{Host: "c1", Path: "/dev/b"}}, []string{"c1 has reported no such disk"}},
		{disks{a, later}, disks{leaving, later}, nil},
		{disks{leaving, later}, nil, nil},
		{disks{a}, disks{gone}, []string{"set leave instead"}},
		{disks{a}, disks{later}, []string{"no host c9", "its OSD is not removed"}},
	} {
		got := diskWarnings([]member{{Host: &api.Host{Name: "c1"}}}, inventory, &spec.Ceph{Disks: test.have},
			&spec.Ceph{Disks: test.next})
		if !slices.EqualFunc(got, test.want, strings.Contains) {
			t.Errorf("from %v to %v: got %q, want %q", test.have, test.next, got, test.want)
		}
	}
}

// TestDiskOfSpare does not warn against the change that a restore to other disks needs.
func TestDiskOfSpare(t *testing.T) {
	have := &spec.Ceph{Disks: []spec.CephDisk{{Host: "c1", Path: "/dev/old"}}}
	next := &spec.Ceph{Disks: []spec.CephDisk{{Host: "c1", Path: "/dev/new"}}}
	inventory := func(string) *api.Inventory { return &api.Inventory{Disks: []api.Disk{{Path: "/dev/new"}}} }
	for _, survives := range []bool{false, true} {
		hosts := []member{{Host: &api.Host{Name: "c1"}}, {Host: &api.Host{Name: "c2"}}}
		hosts[1].Monitor = &api.MonitorStatus{Exists: survives}
		if got := diskWarnings(hosts, inventory, have, next); (len(got) > 0) != survives {
			t.Errorf("the cluster survives: %v; got %q", survives, got)
		}
	}
}
