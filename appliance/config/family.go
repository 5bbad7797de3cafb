package config

import (
	"net/netip"
	"slices"

	"roost/appliance/api"
	"roost/appliance/spec"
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
