package seed

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/backup"
	"roost/appliance/spec"
	"roost/appliance/trust"
)

func hostWith(serial string, macs ...string) *api.Host {
	return &api.Host{HostHardware: api.HostHardware{Serial: serial, MACs: macs}}
}

// TestOtherMachine installs a spare from a site file that names the lost machine.
func TestOtherMachine(t *testing.T) {
	const lost, lostSecond = "52:54:00:aa:00:01", "52:54:00:aa:00:02"
	const spare, second, third = "52:54:00:bb:00:01", "52:54:00:bb:00:02", "52:54:00:bb:00:03"
	boot := spec.Interface{MAC: lost, Addresses: []string{"10.77.0.2/24"}}
	two := []spec.Interface{boot, {MAC: lostSecond, Addresses: []string{"10.78.0.2/24"}}}
	for name, test := range map[string]struct {
		first  trust.Selector
		links  []spec.Interface
		nics   []string
		choice string
		want   []string // nil: not approved
	}{
		"booted from the network": {
			trust.Selector{MAC: lost, Serial: "old", Disk: "/dev/old", Wipe: true}, two[:1], []string{spare}, "",
			[]string{spare},
		},
		"installed from a medium": {trust.Selector{Address: "10.77.0.2/24"}, nil, []string{spare}, "", []string{spare}},
		"two NICs": {
			trust.Selector{MAC: lost}, two, []string{second, spare}, "", []string{spare, second},
		},
		"ambiguous": {trust.Selector{MAC: lost}, two, []string{spare, second, third}, "", nil},
		"chosen": {
			trust.Selector{MAC: lost}, two, []string{spare, second, third}, lostSecond + "=" + third,
			[]string{spare, third},
		},
	} {
		site := &trust.SiteFile{
			Name: "shop", Controller: "https://10.77.0.2:7443", First: test.first,
			Config: spec.Config{Schema: 1, Hostname: "controller-0", Interfaces: test.links},
		}
		if _, err := trust.NewSite(site, "admin", time.Now()); err != nil {
			t.Fatal(name, err)
		}
		c := &Config{Site: site, NICs: test.choice}
		if err := c.UseMachine(strings.ToUpper(spare)); err != nil {
			t.Fatal(name, err)
		}
		inventory := &api.Inventory{}
		for _, mac := range test.nics {
			inventory.NICs = append(inventory.NICs, api.NIC{Name: "eth" + mac[16:], MAC: mac, Carrier: true})
		}
		if c.approve(hostWith("old", lost), inventory) != nil {
			t.Errorf("%s: the lost machine is approved", name)
		}
		a := c.approve(hostWith("new", test.nics...), inventory)
		if (a != nil) != (test.want != nil) || a != nil && (a.Disk != "" || a.Wipe) {
			t.Errorf("%s: the approval is %+v", name, a)
		}
		config, _ := c.configFor(inventory)
		for i, mac := range test.want {
			text, _ := json.Marshal(config)
			if config.Interfaces[i].MAC != mac || strings.Contains(string(text), ":aa:") {
				t.Errorf("%s: got %s, want NIC %d to be %s", name, text, i, mac)
			}
		}
	}
	if err := (&Config{Site: &trust.SiteFile{}}).UseMachine("eth0"); err == nil {
		t.Error("a name is accepted as a MAC address")
	}
}

// TestSystemDiskOfSpare leaves the smaller disk to Ceph, whose entry still names that of the lost machine.
func TestSystemDiskOfSpare(t *testing.T) {
	former := api.Inventory{Disks: []api.Disk{{Path: "/dev/sda", Size: 960 << 30}, {Path: "/dev/sdb", Size: 480 << 30}}}
	c := &Config{
		Site:   &trust.SiteFile{First: trust.Selector{Any: true}},
		Origin: &backup.Origin{Hardware: former, Disk: "/dev/sda"},
	}
	for size, want := range map[int64]string{1000 << 30: "/dev/sdd", 4000 << 30: ""} {
		spare := &api.Inventory{Disks: []api.Disk{{Path: "/dev/sdc", Size: 512 << 30}, {Path: "/dev/sdd", Size: size}}}
		if got := c.approve(&api.Host{}, spare).Disk; got != want {
			t.Errorf("with a disk of %d GiB, got %q, want %q", size>>30, got, want)
		}
	}
}
