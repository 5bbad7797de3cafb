package config

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/store"
)

// onlyIPv6 reports whether a host has only IPv6 for a role.
func onlyIPv6(c *spec.Config, role string) bool {
	if address, found := c.RoleAddress(role); found {
		return address.Is6()
	}
	static := c.UniqueAddresses()
	return len(static) > 0 && !slices.ContainsFunc(static, netip.Addr.Is4) &&
		!slices.ContainsFunc(c.Flat().Interfaces, func(i spec.Interface) bool { return i.DHCP })
}

// checkFamily refuses a change that leaves Kubernetes without IPv4, which its routes and policies need.
func checkFamily(have, next *spec.Config) error {
	fails := func(c *spec.Config) bool { return c.Kubernetes != nil && onlyIPv6(c, spec.RoleCluster) }
	if fails(next) && !fails(have) {
		return api.Invalid.Errorf("cannot use kubernetes: it needs IPv4; give the role cluster to an IPv4 subnet")
	}
	return nil
}

// checkKeepsIPv6 refuses the sysctl disable_ipv6 where a host needs IPv6. A trial cannot undo it: the kernel deletes
// the addresses, and systemd-networkd adds them again only when it reconfigures their link.
func checkKeepsIPv6(tx *store.Tx, h *api.Host, have, next *spec.Config) error {
	for _, name := range slices.Sorted(maps.Keys(next.Sysctl)) {
		link, perLink := strings.CutPrefix(spec.SysctlPath(name), "net/ipv6/conf/")
		link, disables := strings.CutSuffix(link, "/disable_ipv6")
		value := next.Sysctl[name]
		if !perLink || !disables || strings.TrimSpace(value) == "0" ||
			value == have.Sysctl[name] && have.SameLinks(next) {
			continue
		}
		if address, found := neededIPv6(tx, h, next, link); found {
			return api.Invalid.Errorf("cannot use sysctl %q: it would remove the address %s; "+
				"set it only for interfaces that need no IPv6", name, address)
		}
	}
	return nil
}

// neededIPv6 returns a static IPv6 address of a link, or of all links, or else the lease of a host without IPv4.
func neededIPv6(tx *store.Tx, h *api.Host, c *spec.Config, link string) (address netip.Addr, found bool) {
	machine := cmp.Or(store.Inventories().Peek(tx, h.ID), &api.Inventory{})
	named := func(nic api.NIC) bool { return nic.Name == link }
	for _, l := range c.AllLinks() {
		selected := l.Kind == spec.KindEthernet && slices.ContainsFunc(machine.Select(l.Match), named)
		for _, prefix := range l.Prefixes() {
			if prefix.Addr().Is6() && (link == "all" || link == l.Name || selected) {
				return prefix.Addr(), true
			}
		}
	}
	leases := slices.DeleteFunc(parseAddresses(h.Addresses), func(a netip.Addr) bool { return c.Has(a.String()) })
	if len(leases) == 0 || link == "default" || link == "lo" ||
		slices.ContainsFunc(parseAddresses(h.Addresses), netip.Addr.Is4) {
		return address, false
	}
	return leases[0], true
}
