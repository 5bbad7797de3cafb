package spec

import (
	"fmt"
	"net/netip"
)

// cloudProblems is [Config.Problems] for the networks of OpenStack.
func (c *Config) cloudProblems() (problems []string) {
	if c.OpenStack == nil {
		return nil
	}
	segments := map[string]string{}
	for name, n := range sorted(c.OpenStack.Networks) {
		if n.Physical == "" {
			continue
		}
		field := "openstack.networks." + name
		segment := fmt.Sprint(n.Physical, " ", n.VLAN)
		if other := segments[segment]; other != "" {
			problems = append(problems, fieldError(field,
				"network %s has the same physical network and VLAN; remove one, or choose another vlan", other).Error())
		}
		segments[segment] = name
		if c.OpenStack.Physical[n.Physical] == "" { // it does not reach the host's networks
			continue
		}
		for _, used := range c.usedRanges() {
			if n.overlaps(used) {
				problems = append(problems, fieldError(field+".range",
					"VMs could get %s; set range to unused addresses, as FIRST-LAST", used.role).Error())
			}
		}
	}
	return problems
}

// cloudWarnings is [Config.Warnings] for the networks of OpenStack.
func (c *Config) cloudWarnings() (warnings []string) {
	if c.OpenStack == nil {
		return nil
	}
	for name, n := range sorted(c.OpenStack.Networks) {
		if c.OpenStack.Physical[n.Physical] != "" && n.Subnet != "" && n.Range == "" {
			warnings = append(warnings, fmt.Sprintf("OpenStack's network %s gives VMs any address of %s, even one "+
				"that another machine has; set its range.", name, n.Subnet))
		}
	}
	return warnings
}

// usedRange is a range of addresses that belong to the site.
type usedRange struct {
	first, last netip.Addr
	role        string
}

// usedRanges returns the addresses of the host and the site, and the ranges from which hosts get theirs.
func (c *Config) usedRanges() (list []usedRange) {
	for _, a := range c.UniqueAddresses() {
		list = append(list, usedRange{a, a, "the host's address " + a.String()})
	}
	for _, p := range (&Interface{Addresses: c.SiteAddresses}).Prefixes() {
		list = append(list, usedRange{p.Addr(), p.Addr(), "the site address " + p.Addr().String()})
	}
	flat := c.Flat()
	if first, last, err := flat.DHCPRange(); err == nil && flat.PXE == "dhcp" {
		list = append(list, usedRange{first, last, "addresses of the DHCP range " + flat.Range})
	}
	for name, s := range c.Network.AllSubnets() {
		if first, last, valid := s.span(s.Pool); valid {
			list = append(list, usedRange{first, last, "addresses of the pool of subnet " + name})
		}
	}
	return list
}

// overlaps reports whether neutron may assign an address of a range. It never assigns that of the gateway.
func (n CloudNetwork) overlaps(used usedRange) bool {
	if first, last, err := n.Pool(); err == nil {
		return !last.Less(used.first) && !used.last.Less(first)
	}
	subnet, _ := netip.ParsePrefix(n.Subnet) // an invalid one contains nothing
	gateway, err := netip.ParseAddr(n.Gateway)
	if err != nil {
		gateway = subnet.Addr().Next()
	}
	return (used.first != gateway || used.last != gateway) &&
		(subnet.Contains(used.first) || used.first.Less(subnet.Addr()) && !used.last.Less(subnet.Addr()))
}
