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
	a, later := spec.CephDisk{Host: "c1", Path: "/dev/a"}, spec.CephDisk{Host: "c9", Path: "/dev/a"}
	gone, leaving := a, a
	gone.Gone, leaving.Leave = true, true
	for _, test := range []struct {
		have, next disks
		want       []string
	}{
		{nil, disks{a}, nil},
		{disks{a, later}, disks{leaving, later}, nil},
		{disks{leaving, later}, nil, nil},
		{disks{a}, disks{gone}, []string{"set leave instead"}},
		{disks{a}, disks{later}, []string{"no host c9", "its OSD is not removed"}},
	} {
		got := diskWarnings([]member{{Host: &api.Host{Name: "c1"}}}, &spec.Ceph{Disks: test.have},
			&spec.Ceph{Disks: test.next})
		if !slices.EqualFunc(got, test.want, strings.Contains) {
			t.Errorf("from %v to %v: got %q, want %q", test.have, test.next, got, test.want)
		}
	}
}
