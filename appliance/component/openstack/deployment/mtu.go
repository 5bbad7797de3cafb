package deployment

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"roost/appliance/spec"
)

// MTUs are the MTUs that a host's configuration gives the links of VMs. A link without one has that of Ethernet.
type MTUs struct {
	tunnels  int
	Physical map[string]int // MTUs by physical network
}

// MTUsOf returns the MTUs of a host. Its tunnels are on the link with the address that it advertises.
func MTUsOf(c *spec.Config) MTUs {
	m := MTUs{Physical: map[string]int{}}
	links := c.AllLinks()
	for name, uplink := range c.OpenStack.Physical {
		for _, l := range links {
			if uplink != "" && (l.Name == uplink || strings.EqualFold(l.Match.MAC, uplink)) {
				m.Physical[name] = l.MTU
			}
		}
	}
	cluster, inSubnet := c.RoleAddress(spec.RoleCluster)
	interfaces := c.Flat().Interfaces
	main := slices.IndexFunc(interfaces, func(i spec.Interface) bool {
		return len(i.Addresses) > 0 && (!inSubnet || i.Prefixes()[0].Addr() == cluster)
	})
	if t := c.OpenStack.Tunnel; t != nil {
		m.tunnels = m.Physical[t.Physical]
	} else if main >= 0 {
		m.tunnels = interfaces[main].MTU
	}
	return m
}

// Of returns the MTU of a physical network.
func (m MTUs) Of(physical string) int { return cmp.Or(m.Physical[physical], spec.EthernetMTU) }

// Settings returns neutron's options for the largest MTU of all, and those of its core plugin for each link.
func (m MTUs) Settings(physical map[string]string) (general, ml2 []string) {
	tunnels := cmp.Or(m.tunnels, spec.EthernetMTU)
	largest := tunnels
	list := []string{}
	for _, name := range slices.Sorted(maps.Keys(physical)) {
		largest = max(largest, m.Of(name))
		list = append(list, fmt.Sprint(name, ":", m.Of(name)))
	}
	return []string{"global_physnet_mtu", fmt.Sprint(largest)},
		[]string{"path_mtu", fmt.Sprint(tunnels), "physical_network_mtus", strings.Join(list, ",")}
}
