package setup_test

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/setup"
	"roost/appliance/spec"
)

// cabled returns a machine with a NIC for each cable: "-" is none, "+" has no DHCP, and a digit is a subnet.
func cabled(id int, cables string) *setup.Machine {
	m := &setup.Machine{}
	for i, cable := range cables {
		nic := api.NIC{
			Name: fmt.Sprintf("en%dp%d", id, i), MAC: fmt.Sprintf("52:54:00:00:a%d:0%d", id, i),
			Bus: fmt.Sprintf("0000:0%d:00.%d", id, i), Carrier: cable != '-',
		}
		m.Enrollment.Inventory.NICs = append(m.Enrollment.Inventory.NICs, nic)
		u := setup.Uplink{Name: nic.Name, MAC: nic.MAC}
		if cable >= '0' {
			u.Addresses = []string{fmt.Sprintf("10.0.%c.150/24", cable)}
		}
		if nic.Carrier {
			m.Uplinks = append(m.Uplinks, u)
		}
	}
	return m
}

func TestMapNICs(t *testing.T) {
	const (
		one  = `{"provisioning": "52:54:00:00:A1:00", "interfaces": [{"mac": "52:54:00:00:a1:00", "dhcp": true}]}`
		two  = `{"network": {"ethernets": {"en1p0": {"dhcp4": true}, "en1p1": {"set-name": "en1p1"}}}}`
		bond = `{"network": {"ethernets": {"en1p0": {}, "en1p1": {}}, "bonds": {"b": {"interfaces": ["en1p0", "en1p1"]}},
			"bridges": {"br-lan": {"interfaces": ["b"], "macaddress": "52:54:00:00:a1:00"}}}}`
	)
	for _, tc := range []struct{ config, old, spare, choice, want string }{
		{one, "+", "-+", "", "en1p0=en2p1"},
		{one, "+", "++", "", "add --nic en1p0=NAME"},
		{one, "+", "++", "52:54:00:00:A2:01", "en1p0=en2p1"},
		{one, "+", "++", "eth7", "want OLD=NEW"},
		{two, "++", "++", "", "cannot determine"},
		{two, "++", "++", "en1p1=en2p0", "en1p1=en2p0 en1p0=en2p1"},
		{two, "++", "++", "en1p0=en2p0,en1p1=en2p0", "at most once"},
		{two, "+-", "--+", "", "en1p0=en2p2 en1p1=en2p0"},
		{bond, "++", "-++", "", "en1p0=en2p1 en1p1=en2p2"},
		{bond, "++", "+++", "", "cannot determine"},
		{bond, "++", "+", "", "cannot determine"},
	} {
		var c spec.Config
		if err := json.Unmarshal([]byte(tc.config), &c); err != nil {
			t.Fatal(err)
		}
		out, pairs, err := cabled(2, tc.spare).MapNICs(&c, &cabled(1, tc.old).Enrollment.Inventory, tc.choice)
		got := fmt.Sprint(err)
		for _, p := range pairs {
			got += " " + p.From.Name + "=" + p.To.Name
		}
		text, _ := json.Marshal(out)
		if !strings.Contains(got, tc.want) || strings.Contains(strings.ToLower(string(text)), ":a1:") {
			t.Errorf("%+v: got %s in %s", tc, got, text)
		}
	}
}

// TestNICsFollowTheirCables: with any selectors and any order of cables, each link selects the NIC in its subnet.
func TestNICsFollowTheirCables(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 500 {
		subnets := "0123"[:1+random.IntN(4)]
		cables := []byte(subnets + "-+9"[:random.IntN(4)])
		random.Shuffle(len(cables), func(i, j int) { cables[i], cables[j] = cables[j], cables[i] })
		old := &cabled(1, subnets).Enrollment.Inventory
		spare := cabled(2, string(cables))
		c := &spec.Config{Hostname: "a"}
		c.Network = &spec.Network{Ethernets: map[string]spec.Ethernet{}}
		for i, nic := range old.NICs {
			selectors := []spec.Match{{}, {MAC: nic.MAC}, {Path: nic.Bus}, {Name: nic.Name}}
			e := spec.Ethernet{Match: selectors[random.IntN(4)]}
			e.Addresses = []string{fmt.Sprintf("10.0.%d.2/24", i)}
			c.Network.Ethernets[nic.Name] = e
		}
		out, _, err := spare.MapNICs(c, old, "")
		if err != nil || out.Validate() != nil {
			t.Fatalf("cables %s: %v, %+v", cables, err, out)
		}
		for i, link := range out.Links() {
			now := &spare.Enrollment.Inventory
			if now.MACOf(link.Match) != now.NICs[slices.Index(cables, subnets[i])].MAC {
				t.Fatalf("cables %s: %s selects %+v", cables, link.Name, link.Match)
			}
		}
	}
}

// TestMapDisks: Ceph gets distinct blank disks that are large enough whenever there are such, and no other without
// --ceph and --wipe.
func TestMapDisks(t *testing.T) {
	random := rand.New(rand.NewPCG(3, 4))
	disks := func(n int) (list []api.Disk) {
		for i := range n {
			list = append(list, api.Disk{Path: fmt.Sprintf("/dev/sd%c", 'a'+i), Size: 100 << random.IntN(3)})
		}
		return list
	}
	for range 2000 {
		old := &api.Inventory{Disks: disks(1 + random.IntN(3))}
		c := &spec.Config{Hostname: "a"}
		c.Ceph = &spec.Ceph{Disks: []spec.CephDisk{{Path: "/dev/gone", Gone: true}}}
		for _, d := range old.Disks {
			c.Ceph.Disks = append(c.Ceph.Disks, spec.CephDisk{Path: d.Path, Wipe: true, Encrypt: true})
		}
		m := &setup.Machine{Contents: map[string][]string{"/dev/sdb": {"NTFS"}}}
		m.Enrollment.Inventory.Disks = disks(2 + random.IntN(5))
		atLeast := func(list []api.Disk, size int64) int {
			return len(slices.DeleteFunc(slices.Clone(list), func(d api.Disk) bool { return d.Size < size }))
		}
		impossible := slices.ContainsFunc(old.Disks, func(d api.Disk) bool {
			return atLeast(old.Disks, d.Size) > atLeast(m.Enrollment.Inventory.Disks[2:], d.Size)
		})
		choice := setup.DiskChoice{System: "/dev/sda", Wipe: random.IntN(2) == 0}
		_, ceph, err := m.MapDisks(c, old, choice)
		if impossible != (err != nil) {
			t.Fatalf("from %v to %v: %v", old.Disks, m.Enrollment.Inventory.Disks, err)
		}
		used := map[string]bool{"/dev/sda": true, "/dev/sdb": true}
		for i := 0; err == nil && i < len(old.Disks); i++ {
			d := ceph.Disks[i]
			if used[d.Path] || d.Wipe || !d.Encrypt || m.Disk(d.Path).Size < old.Disks[i].Size {
				t.Fatalf("from %v to %v: %+v", old.Disks, m.Enrollment.Inventory.Disks, ceph.Disks)
			}
			used[d.Path] = true
		}
		choice.System = ""
		choice.Ceph = []string{"/dev/sdb"}
		system, ceph, err := m.MapDisks(c, old, choice)
		if choice.Wipe != (err == nil) || system == "/dev/sdb" || err == nil && !ceph.Disks[0].Wipe {
			t.Fatalf("%+v: %s, %+v, %v", choice, system, ceph, err)
		}
	}
}

func TestSystemDiskLargerThanCephDisk(t *testing.T) {
	old := &api.Inventory{Disks: []api.Disk{{Path: "/dev/sda", Size: 1000}, {Path: "/dev/sdb", Size: 480}}}
	m := &setup.Machine{}
	c := &spec.Config{}
	m.Enrollment.Inventory.Disks = []api.Disk{{Path: "/dev/vda", Size: 512}, {Path: "/dev/vdb", Size: 960}}
	c.Ceph = &spec.Ceph{Disks: []spec.CephDisk{{Path: "/dev/sdb"}}}
	system, ceph, err := m.MapDisks(c, old, setup.DiskChoice{Former: "/dev/sda"})
	if err != nil || system != "/dev/vdb" || ceph.Disks[0].Path != "/dev/vda" {
		t.Errorf("got %s, %+v, %v", system, ceph, err)
	}
}
