package config

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/store"
)

func TestCephHardware(t *testing.T) {
	inventory := func(string) *api.Inventory {
		return &api.Inventory{Disks: []api.Disk{{Path: "/dev/ssd"}, {Path: "/dev/hdd", Rotational: true}}}
	}
	both := []spec.CephDisk{{Path: "/dev/ssd"}, {Path: "/dev/hdd"}}
	for i, test := range []struct {
		have    []spec.CephDisk
		next    spec.Ceph
		refusal string
	}{
		{have: both[:1], refusal: "classes hdd and ssd"},
		{have: both},
		{next: spec.Ceph{DeviceClass: "any", OSDMemory: "auto"}},
		{next: spec.Ceph{Disks: []spec.CephDisk{both[0], {Path: "/dev/hdd", Class: "ssd"}}}},
		{next: spec.Ceph{DeviceClass: "ssd\n}"}, refusal: "want hdd"},
		{next: spec.Ceph{PoolClasses: map[string]string{"a": "hdd"}}, refusal: "also set deviceClass"},
		{have: both, next: spec.Ceph{OSDMemory: "4GiB"}},
		{have: both, next: spec.Ceph{OSDMemory: "8GiB"}, refusal: "three quarters"},
		{have: both, next: spec.Ceph{OSDMemory: "4G"}, refusal: "want auto"},
	} {
		h := &api.Host{Name: "c1"}
		h.Phase = api.InService
		h.Memory = 16 << 30
		test.next.Copies = 1
		if test.next.Disks == nil {
			test.next.Disks = both
		}
		err := cmp.Or(test.next.Validate(),
			checkCephHardware([]member{{Host: h}}, inventory, &spec.Ceph{Disks: test.have}, &test.next))
		if (err == nil) != (test.refusal == "") || !strings.Contains(fmt.Sprint(err), test.refusal) {
			t.Errorf("case %d: got %v, want %q", i, err, test.refusal)
		}
	}
}

func TestCephHardwareOfHost(t *testing.T) {
	disks := []spec.CephDisk{{Host: "c", Path: "/dev/sda"}, {Host: "c", Path: "/dev/sdb"}}
	have := &spec.Config{}
	have.Ceph = &spec.Ceph{Copies: 1, Disks: disks}
	o := newTown(t, map[string]*spec.Config{"c": have})
	mixed := o.changed("c", func(c *spec.Config) {
		c.Ceph = &spec.Ceph{Copies: 1, Disks: slices.Clone(disks)}
		c.Ceph.Disks[0].Class = "ssd"
		c.Ceph.Disks[1].Class = "hdd"
	})
	if _, err := o.Plan(t.Context(), "c", mixed); !strings.Contains(fmt.Sprint(err), "classes hdd and ssd") {
		t.Errorf("a mix without deviceClass: %v", err)
	}
	mixed.Ceph.DeviceClass = "ssd"
	plan, err := o.Plan(t.Context(), "c", mixed)
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(fmt.Sprint(plan.Hosts[0].Warnings), "Ceph may copy all data") {
		t.Errorf("got the warnings %q", plan.Hosts[0].Warnings)
	}
	o.update(func(tx *store.Tx) { o.admit(tx, "w", &spec.Config{}) })
	if _, err := o.Plan(t.Context(), "c", mixed); !strings.Contains(fmt.Sprint(err), "use roost site config") {
		t.Errorf("a class for one of two hosts: %v", err)
	}
}

func TestIneffectiveCephSettings(t *testing.T) {
	var hosts []member
	for _, name := range []string{"a", "b", "c"} {
		hosts = append(hosts, member{Host: &api.Host{Name: name}})
	}
	for _, test := range []struct {
		hosts int
		next  spec.Ceph
		want  string
	}{
		{2, spec.Ceph{DeviceClass: "ssd", SingleCopyWrites: true}, "[]"},
		{2, spec.Ceph{DeviceClass: "sdd"}, "No disk has the class sdd"},
		{2, spec.Ceph{DeviceClass: "ssd", PoolClasses: map[string]string{"a": "hdd"}}, "No disk has the class hdd"},
		{3, spec.Ceph{SingleCopyWrites: true}, "no effect"},
	} {
		test.next.Disks = []spec.CephDisk{{Path: "/dev/sdb", Class: "ssd"}}
		unknown := func(string) *api.Inventory { return nil }
		got := fmt.Sprint(ineffectiveWarnings(hosts[:test.hosts], unknown, &spec.Ceph{}, &test.next))
		if !strings.Contains(got, test.want) {
			t.Errorf("%+v: got %s, want %s", test.next, got, test.want)
		}
	}
}
