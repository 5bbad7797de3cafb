package config

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/store"
)

// withSubnets returns a change to the subnets 10.N.0.0/24, of which the first has all roles.
func withSubnets(numbers ...int) func(*spec.SiteConfig) {
	return func(c *spec.SiteConfig) {
		c.Network = &spec.Network{Ethernets: map[string]spec.Ethernet{"eno1": {}}, Subnets: map[string]spec.Subnet{}}
		roles := []string{spec.RoleManagement}
		for _, n := range numbers {
			c.Network.Subnets[fmt.Sprint("net", n)] = spec.Subnet{
				Roles: roles, Link: "eno1", CIDR: fmt.Sprintf("10.%d.0.0/24", n),
				Pool: fmt.Sprintf("10.%d.0.2-10.%[1]d.0.9", n),
			}
			roles = nil
		}
	}
}

// confirm reports the configured addresses of hosts.
func (o *town) confirm(hosts ...string) {
	for _, id := range hosts {
		addresses := slices.Collect(maps.Values(o.has(id).SubnetAddresses))
		o.observe(id, func(h *api.Host) {
			h.Addresses = addresses
			h.Availability = api.Available
			h.NetworkTrial = false
			h.Bound = nil
		})
	}
}

// wantOfSite demands that a change is refused with a text, or accepted if that is empty.
func (o *town) wantOfSite(change func(*spec.SiteConfig), refusal string) {
	o.t.Helper()
	if _, err := o.change(change); !strings.Contains(fmt.Sprint(err), cmp.Or(refusal, "<nil>")) {
		o.t.Fatalf("got %v, want %q", err, refusal)
	}
}

func TestOrderOfMove(t *testing.T) {
	o := newRack(t, "w")
	o.wantOfSite(withSubnets(78), "first add the subnet")
	o.wantOfSite(withSubnets(77), "")
	o.confirm("c", "w")
	o.wantOfSite(withSubnets(78, 77), "first add the subnet")
	o.wantOfSite(withSubnets(77, 78), "")
	o.observe("w", func(h *api.Host) { h.Availability = api.Offline })
	o.wantOfSite(withSubnets(77), "") // a subnet that has cut the first host off
	o.wantOfSite(withSubnets(77, 78), "")
	o.confirm("c", "w")
	o.observe("w", func(h *api.Host) { h.NetworkTrial = true })
	o.wantOfSite(withSubnets(78, 77), "has not confirmed the address 10.78.0.3")
	o.confirm("w")
	o.wantOfSite(withSubnets(78, 77), "")
	o.wantOfSite(withSubnets(77, 78), "")
	o.wantOfSite(withSubnets(78, 77), "")

	o.wantOfSite(withSubnets(78), "control plane uses it")
	o.update(func(tx *store.Tx) { store.SetURLs(tx, []string{"https://10.78.0.2:7443"}) })
	for role, user := range map[string]string{spec.RoleCluster: "Kubernetes uses", spec.RoleStorage: "Ceph is off"} {
		o.observe("w", func(h *api.Host) { h.Bound = map[string]string{role: "10.77.0.3"} })
		o.wantOfSite(withSubnets(78), user)
	}
	o.observe("w", func(h *api.Host) { h.Availability = api.Offline })
	o.wantOfSite(withSubnets(78), "host w is offline")
	o.confirm("w")
	o.wantOfSite(withSubnets(78), "")
	o.wantOfSite(func(c *spec.SiteConfig) { c.Network = &spec.Network{} }, "must keep the address 10.78.0.2")
}

func TestOpenStackStays(t *testing.T) {
	o := newRack(t)
	o.wantOfSite(func(c *spec.SiteConfig) { c.OpenStack = &spec.OpenStack{} }, "")
	o.wantOfSite(withSubnets(77, 78), "")
	o.confirm("c")
	o.wantOfSite(withSubnets(78, 77), "OpenStack cannot change its address")

	have := o.has("c")
	site := &spec.SiteConfig{}
	withSubnets(78, 77)(site)
	next := &spec.Config{SubnetAddresses: have.SubnetAddresses}
	next.Network = site.Network
	h := &api.Host{}
	h.Addresses = slices.Collect(maps.Values(have.SubnetAddresses))
	if why := roleBlocker(nil, h, have, next, spec.RoleStorage); !strings.Contains(why, "attached volumes") {
		t.Errorf("got %q, want a refusal to move the monitors", why)
	}
}

func TestReaddress(t *testing.T) {
	o := newRack(t, "d", "e")
	o.wantOfSite(withSubnets(77), "")
	o.confirm("c", "d", "e")
	check := func(host, address, refusal string) {
		t.Helper()
		next := o.changed(host, func(c *spec.Config) { c.SubnetAddresses["net77"] = address })
		_, err := o.ForceChange(t.Context(), ann, host, next)
		if !strings.Contains(fmt.Sprint(err), cmp.Or(refusal, "<nil>")) {
			t.Fatalf("got %v, want %q", err, refusal)
		}
	}
	check("c", "10.77.0.50", "no other controller can take over")
	o.update(func(tx *store.Tx) {
		for i, id := range []string{"c", "d", "e"} {
			peer := fmt.Sprintf("https://10.77.0.%d:7444", i+2)
			store.Votes().PutAs(tx, id, &api.Member{Host: id, State: api.Voter, Peer: peer})
		}
	})
	check("c", "10.77.0.50", "no quorum without its monitor")
	o.update(func(tx *store.Tx) { store.Placements().Put(tx, &api.Placement{Schema: 1, Founder: "c"}) })
	check("c", "10.77.0.50", "roost site handover")
	o.observe("e", func(h *api.Host) { h.Availability = api.Offline })
	check("d", "10.77.0.50", "would lose its quorum")
	o.confirm("e")
	check("d", "10.77.0.50", "")
	check("e", "10.77.0.51", "host d is changing its network")
	check("d", "10.77.0.3", "")
	check("e", "10.77.0.51", "")
}

func TestCephKeepsSubnet(t *testing.T) {
	o := newRack(t, "w")
	o.wantOfSite(withSubnets(77, 78), "")
	o.confirm("c", "w")
	place := func(p api.Placement) { o.update(func(tx *store.Tx) { store.Placements().Put(tx, &p) }) }
	place(api.Placement{Schema: 1, Monitors: api.Instances{{Host: "c", Address: "10.78.0.2"}}})
	o.wantOfSite(withSubnets(77), "enable ceph until")
	place(api.Placement{Schema: 1, Storage: api.Instances{{Host: "w", Address: "10.77.0.3"}}})
	ceph := &spec.Ceph{Copies: 1, Disks: []spec.CephDisk{{Path: "/dev/sdb"}}}
	o.wantOfSite(func(c *spec.SiteConfig) { c.Ceph = ceph }, "")
	o.wantOfSite(withSubnets(77), "has not reported its addresses")
	o.observe("w", func(h *api.Host) { h.Bound = map[string]string{"storage": "10.77.0.3", "storage.1": "10.78.0.3"} })
	o.wantOfSite(withSubnets(77), "Ceph uses it")
	o.observe("w", func(h *api.Host) { delete(h.Bound, "storage.1") })
	o.wantOfSite(withSubnets(77), "")
}
