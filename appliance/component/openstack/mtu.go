package openstack

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"roost/appliance/spec"
)

// mtus are the MTUs that a host's configuration gives the links of VMs. A link without one has that of Ethernet.
type mtus struct {
	tunnels  int
	physical map[string]int // by physical network
}

// mtusOf returns the MTUs of a host. Its tunnels are on the link with the address that it advertises.
func mtusOf(c *spec.Config) mtus {
	m, links := mtus{physical: map[string]int{}}, c.AllLinks()
	for name, uplink := range c.OpenStack.Physical {
		for _, l := range links {
			if uplink != "" && (l.Name == uplink || strings.EqualFold(l.Match.MAC, uplink)) {
				m.physical[name] = l.MTU
			}
		}
	}
	cluster, inSubnet := c.RoleAddress(spec.RoleCluster)
	interfaces := c.Flat().Interfaces
	main := slices.IndexFunc(interfaces, func(i spec.Interface) bool {
		return len(i.Addresses) > 0 && (!inSubnet || i.Prefixes()[0].Addr() == cluster)
	})
	if t := c.OpenStack.Tunnel; t != nil {
		m.tunnels = m.physical[t.Physical]
	} else if main >= 0 {
		m.tunnels = interfaces[main].MTU
	}
	return m
}

// of returns the MTU of a physical network.
func (m mtus) of(physical string) int { return cmp.Or(m.physical[physical], spec.EthernetMTU) }

// settings returns neutron's options for the largest MTU of all, and those of its core plugin for each link.
func (m mtus) settings(physical map[string]string) (general, ml2 []string) {
	tunnels := cmp.Or(m.tunnels, spec.EthernetMTU)
	largest, list := tunnels, []string{}
	for _, name := range slices.Sorted(maps.Keys(physical)) {
		largest, list = max(largest, m.of(name)), append(list, fmt.Sprint(name, ":", m.of(name)))
	}
	return []string{"global_physnet_mtu", fmt.Sprint(largest)},
		[]string{"path_mtu", fmt.Sprint(tunnels), "physical_network_mtus", strings.Join(list, ",")}
}
