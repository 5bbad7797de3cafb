package plan

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/spec"
)

// twoServers returns a placement whose third monitor is on a witness in another subnet.
func twoServers() *api.Placement {
	all := api.Instances{
		{Host: "a", Name: "a", Address: "10.77.0.2", State: api.Joined},
		{Host: "b", Name: "b", Address: "10.77.0.3", State: api.Joined},
		{Host: "w", Name: "w", Address: "10.79.0.2", State: api.Joined},
	}
	return &api.Placement{Monitors: all, Managers: api.Instances{all[0], all[1]}}
}

// TestClientsAvoidWitness checks that mon_host omits the witness only if every quorum has another monitor of the list.
func TestClientsAvoidWitness(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*api.Placement)
		listed bool
	}{
		"two servers":      {func(*api.Placement) {}, false},
		"a server leaves":  {func(p *api.Placement) { p.Monitors[0].State = api.Leaving }, true},
		"a server is gone": {func(p *api.Placement) { p.Monitors = p.Monitors[1:] }, true},
		"only the witness": {func(p *api.Placement) { p.Monitors = p.Monitors[2:] }, true},
		"three servers":    {func(p *api.Placement) { p.Managers = p.Monitors }, true},
	} {
		placement := twoServers()
		c.change(placement)
		var p Plan
		if err := p.Place(placement, "b"); err != nil || strings.Contains(p.MonHost, "10.79.0.2") != c.listed {
			t.Errorf("%s: mon_host is %q, %v", name, p.MonHost, err)
		}
	}
}

func TestOnlyWitnessMayBeOutsideNetwork(t *testing.T) {
	for _, c := range []struct {
		host string
		disk bool
		want string
	}{{"w", false, "10.79.0.2 <nil>"}, {"w", true, "no address in"}, {"a", false, "no address in"}} {
		p := Plan{Spec: spec.Ceph{Network: "10.40.0.0/24", Cluster: "10.41.0.0/24"}, Node: c.host, HasMonitor: true}
		if c.disk {
			p.Spec.Disks = []spec.CephDisk{{Host: c.host, Path: "/dev/sdb"}}
		}
		if err := p.Place(twoServers(), c.host); err != nil {
			t.Fatal(err)
		}
		err := p.Bind([]netip.Addr{p.Own})
		if got := fmt.Sprint(p.Address, " ", err); !strings.Contains(got, c.want) {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}
