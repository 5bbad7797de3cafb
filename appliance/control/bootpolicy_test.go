package control

import (
	"fmt"
	"net"
	"net/netip"
	"testing"

	"roost/appliance/api"
	"roost/images"
	"roost/pxe"
)

func TestRosterBars(t *testing.T) {
	barred := blocklist([]*api.Host{
		{
			Name: "a", Phase: api.InService,
			HostHardware: api.HostHardware{MACs: []string{"52:54:00:00:00:01", "52:54:00:00:00:02"}},
		},
		{Name: "b", Phase: api.Installed, HostHardware: api.HostHardware{MACs: []string{"52:54:00:00:00:03"}}},
		{Name: "c", Phase: api.Discovered, HostHardware: api.HostHardware{MACs: []string{"52:54:00:00:00:04"}}},
		{Name: "d", Phase: api.Approved, HostHardware: api.HostHardware{MACs: []string{"52:54:00:00:00:05"}}},
		{Name: "e", Phase: api.Installing, HostHardware: api.HostHardware{MACs: []string{"52:54:00:00:00:06"}}},
	})
	for n, want := range map[int]bool{1: true, 2: true, 3: true, 4: false, 5: false, 6: false, 7: false} {
		if _, got := barred[fmt.Sprintf("52:54:00:00:00:0%d", n)]; got != want {
			t.Errorf("machine %d barred %v, want %v", n, got, want)
		}
	}
	unread := &bootPolicy{}
	if v := unread.Assign(t.Context(), pxe.Client{}); v.Refuse == "" {
		t.Error("a roster that has read nothing lets machines boot")
	}
}

func TestGuestsDoNotBoot(t *testing.T) {
	policy := &bootPolicy{loaded: true, cloud: true, current: map[string]images.Digest{"amd64": "sha256:1"}}
	for text, refused := range map[string]bool{"fa:16:52:00:00:01": true, "fa:16:3e:00:00:01": false} {
		mac, _ := net.ParseMAC(text)
		v := policy.Assign(t.Context(), pxe.Client{MAC: mac})
		if v.FromDisk != refused || (v.Release == "") != refused {
			t.Errorf("%s: got %+v", text, v)
		}
	}
}

func TestOwnMachines(t *testing.T) {
	host := &api.Host{}
	host.MACs = []string{"52:54:00:00:00:01"}
	host.Addresses = []string{"10.77.0.130"}
	var roster pxe.Roster = &bootPolicy{cloud: true, own: addressesOfHosts([]*api.Host{host})}
	for _, c := range []struct {
		name, mac, leased string
		want              bool
	}{
		{"a host's NIC", "52:54:00:00:00:01", "", true},
		{"a host's bond", "02:00:00:00:00:01", "10.77.0.130", true},
		{"a VM with a lease", "fa:16:52:00:00:01", "10.77.0.131", true},
		{"a new VM", "fa:16:52:00:00:02", "", false},
		{"a printer with a lease", "02:00:00:00:00:02", "10.77.0.132", false},
		{"a new printer", "02:00:00:00:00:03", "", false},
	} {
		mac, _ := net.ParseMAC(c.mac)
		leased, _ := netip.ParseAddr(c.leased)
		if got := roster.Owns(mac, leased); got != c.want {
			t.Errorf("%s: owned is %v", c.name, got)
		}
	}
}
