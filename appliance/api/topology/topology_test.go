package topology

import (
	"encoding/json"
	"fmt"
	"os"
	"reflect"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/spec"
)

// server returns a host with two NUMA nodes.
func server() Records {
	h := &api.Host{ID: "h", Name: "worker-0"}
	h.Disk = "/dev/disk/by-id/boot"
	return Records{Host: h, Config: &spec.Config{}, Inventory: &api.Inventory{
		NUMA: []api.NUMANode{
			{ID: 0, CPUs: "0-3,8-11", Memory: 8 << 30, HugePages: map[int64]int{1 << 30: 2, 2 << 20: 512}},
			{ID: 1, CPUs: "4-7,12-15", Memory: 8 << 30},
		},
		PCI: []api.Device{
			{Address: "0000:3b:00.0", Class: "020000", Vendor: "8086", Device: "1572", NUMA: 1},
			{Address: "0000:5e:00.0", Class: "010802", Vendor: "144d", Device: "a808", NUMA: 1},
			{Address: "0000:af:00.0", Class: "12ff00", Vendor: "0002", Device: "0001", NUMA: -1},
		},
		NICs: []api.NIC{
			{Name: "eno1", MAC: "02:00:00:00:00:01", Bus: "0000:3b:00.0", Carrier: true, NUMA: 1},
			{Name: "usb0", MAC: "02:00:00:00:00:0a", NUMA: -1},
		},
		Disks: []api.Disk{
			{Path: "/dev/sda", ID: "/dev/disk/by-id/boot", Serial: "A 1"},
			{Path: "/dev/nvme0n1", Serial: "B", Names: []string{"/dev/disk/by-path/pci-0000:5e:00.0-nvme-1"}},
		},
	}}
}

func expect(t *testing.T, got []string, want ...string) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got  %q\nwant %q", got, want)
	}
}

func cpuSets(r Records) (out []string) {
	for _, n := range Of(r).Nodes {
		for _, s := range n.CPUSets {
			out = append(out, fmt.Sprint(s.NUMA, " ", s.Use, " ", s.List()))
		}
	}
	return out
}

func TestCPUs(t *testing.T) {
	r := server()
	expect(t, cpuSets(r), "0 shared 0-3,8-11", "1 shared 4-7,12-15")
	r.Config.CPU.Platform = "0,8"
	expect(t, cpuSets(r), "0 platform 0,8", "0 workloads 1-3,9-11", "1 workloads 4-7,12-15")
	r.Config.CPU.Machines = "3-7"
	expect(t, cpuSets(r), "0 platform 0,8", "0 vms 3", "0 pods 1-2,9-11", "1 vms 4-7", "1 pods 12-15")
}

// TestWithoutNUMA: a host that reports no nodes has one, with all its devices.
func TestWithoutNUMA(t *testing.T) {
	r := server()
	r.Config = nil
	r.Inventory.NUMA = nil
	r.Inventory.CPU.Threads = 4
	expect(t, cpuSets(r), "0 shared 0-3")
	if got := Of(r); got.Devices[2].NUMA != 0 || got.Interfaces[1].NUMA != 0 || got.Disks[0].NUMA != 0 {
		t.Errorf("%+v", got)
	}
}

func TestHugePages(t *testing.T) {
	r := server()
	r.Config.HugePages = []spec.HugePages{
		{Size: "2Mi", Count: 512}, {Size: "1Gi", Count: 2, Node: new(0)}, {Size: "1Gi", Count: 2, Node: new(1)},
	}
	got := Of(r)
	if got.Nodes[0].Regular != 5<<30 || len(got.Pending) != 1 ||
		!strings.Contains(got.Pending[0], "1Gi on NUMA node 1: 2 configured, 0 reserved") {
		t.Errorf("%+v", got)
	}
}

func TestDevices(t *testing.T) {
	var got []string
	for _, d := range Of(server()).Devices {
		got = append(got, fmt.Sprintln(d.ClassName+":", d.Name(), d.NUMA, d.UsedBy, d.IsAccelerator()))
	}
	expect(t, got,
		"Ethernet controller: Intel Corporation Ethernet Controller X710 for 10GbE SFP+ 1 [eno1] false\n",
		"Non-Volatile memory controller: Samsung Electronics Co Ltd NVMe SSD Controller SM981/PM981/PM983 1 [/dev/nvme0n1] false\n",
		"Processing accelerators: Vendor 0002 Device 0001 -1 [] true\n")
}

func TestInterfaces(t *testing.T) {
	r := server()
	describe := func() (out []string) {
		for _, i := range Of(r).Interfaces {
			out = append(out, fmt.Sprint(i.Name, " ", i.State, " ", i.NUMA, " ", i.UsedBy))
		}
		return out
	}
	r.Inventory.NICs[0].Addresses = []string{"10.0.0.2/24"}
	expect(t, describe(), "eno1 up 1 [host]", "usb0 down -1 []")
	r.Inventory.NICs[0].Addresses = nil
	r.Inventory.Links = []api.Link{{Name: "eno1", State: api.LinkStandby}, {Name: "bond0", Lower: []string{"eno1"}}}
	r.Config.OpenStack = &spec.OpenStack{Physical: map[string]string{"public": "02:00:00:00:00:0A", "local": ""}}
	expect(t, describe(), "eno1 standby 1 [bond0]", "usb0 down -1 [openstack:public]")
}

func TestDisks(t *testing.T) {
	r := server()
	r.Config.Ceph = &spec.Ceph{Disks: []spec.CephDisk{{Path: "/dev/nvme0n1"}, {Path: "/dev/sda", Host: "worker-1"}}}
	add := func(kind, entity string, severity api.Severity, state api.State) {
		c := api.Condition{Kind: kind, Entity: entity, Severity: severity}
		r.Alarms = append(r.Alarms, api.Alarm{Condition: c, State: state})
	}
	add("disk-worn", "host/h/disk/A-1", api.Warning, api.Active)
	add("disk-errors", "host/h/disk/sda7", api.Major, api.Active)
	add("disk-errors", "host/h/disk/nvme0n1p2", api.Major, api.Active)
	add("disk-slow", "host/h/disk/B", api.Minor, api.Cleared)
	add("disk-slow", "host/other/disk/B", api.Minor, api.Active)
	add("disk-missing", "host/h/disk/C", api.Minor, api.Active)
	var got []string
	for _, d := range Of(r).Disks {
		line := fmt.Sprint(d.Name, " ", d.NUMA, " ", d.UsedBy)
		for _, a := range d.Alarms {
			line += " " + a.Kind
		}
		got = append(got, line)
	}
	expect(t, got,
		"/dev/sda -1 [system] disk-errors disk-worn", "/dev/nvme0n1 1 [ceph] disk-errors", "C -1 [] disk-missing")
}

// FuzzOf: whatever a machine reports, no CPU appears twice, and their number is bounded.
func FuzzOf(f *testing.F) {
	recorded, err := os.ReadFile("../../linux/inventory/testdata/server.json")
	if err != nil {
		f.Fatal(err)
	}
	f.Add(recorded)
	f.Add([]byte(`{"cpu":{"threads":9000000000},"pci":[{"class":"zz","vendor":"-1"}],"disks":[{}],"nics":[{}]}`))
	f.Add([]byte(`{"numa":[{"cpus":"0-8191"},{"cpus":"0-8191","hugePages":{"-1":-1}},{"cpus":"9-1"}]}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		r := server()
		r.Inventory = new(api.Inventory)
		if json.Unmarshal(text, r.Inventory) != nil {
			return
		}
		seen := map[int]bool{}
		for _, n := range Of(r).Nodes {
			for _, s := range n.CPUSets {
				listed, err := spec.CPUs(s.List()).Numbers()
				if err != nil || !reflect.DeepEqual(listed, s.CPUs) {
					t.Fatalf("%v is listed as %s", s.CPUs, s.List())
				}
				for _, cpu := range s.CPUs {
					if seen[cpu] || cpu >= maxCPUs {
						t.Fatalf("CPU %d is repeated or out of range", cpu)
					}
					seen[cpu] = true
				}
			}
		}
	})
}
