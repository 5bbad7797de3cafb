package reroute

import (
	"net/netip"
	"slices"

	"roost/appliance/spec"
)

// Addresses are the static addresses of a host.
type Addresses struct {
	Main         netip.Addr     `json:"main"`
	Alternatives []netip.Prefix `json:"alternatives"` // addresses of the same family, on other links
}

// addressesOf returns the addresses in a valid configuration, which may be nil.
func addressesOf(c *spec.Config) (out Addresses) {
	if c == nil {
		return out
	}
	interfaces := c.Flat().Interfaces
	if len(interfaces) < 2 || len(interfaces[0].Addresses) == 0 {
		return out
	}
	main := interfaces[0].Prefixes()[0]
	out.Main = main.Addr()
	excluded := []netip.Prefix{main}
	for _, s := range c.Network.AllSubnets() {
		first := c.Network.Subnets[c.Network.SubnetOf(spec.RoleManagement)]
		if s.Link == first.Link && s.VLAN == first.VLAN ||
			slices.Contains(s.Roles, spec.RoleExternal) || slices.Contains(s.Roles, spec.RoleProvisioning) {
			excluded = append(excluded, s.Prefix())
		}
	}
	for _, i := range interfaces[1:] {
		for _, p := range i.Prefixes() {
			if a := p.Addr(); a.Is4() == out.Main.Is4() && a.IsGlobalUnicast() &&
				!slices.ContainsFunc(excluded, p.Overlaps) {
				out.Alternatives = append(out.Alternatives, p)
			}
		}
	}
	return out
}

// path connects an address of this host to one of a peer.
type path struct{ from, to netip.Addr }

// alternativesTo returns the paths to a peer in the other networks that both share.
func (a Addresses) alternativesTo(peer Addresses) (paths []path) {
	if peer.Main.BitLen() != a.Main.BitLen() || peer.Main == a.Main {
		return nil
	}
	for _, own := range a.Alternatives {
		for _, other := range peer.Alternatives {
			if own.Masked() == other.Masked() {
				paths = append(paths, path{own.Addr(), other.Addr()})
			}
		}
	}
	return paths
}
