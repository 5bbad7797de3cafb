package spec

import (
	"net"
	"net/netip"
	"slices"
	"strings"
)

// linkProblems is [Config.Problems] for the section network. It needs no inventory, so it also protects the first
// controller of a site, whose network has no trial.
func (c *Config) linkProblems() (problems []string) {
	links := c.Links()
	add := func(field, format string, args ...any) {
		problems = append(problems, fieldError(field, format, args...).Error())
	}
	for n, link := range links {
		if i := slices.IndexFunc(links[:n], link.selectsSameNIC); i >= 0 {
			add(link.Field, "it selects the same NIC as %s; select another NIC", links[i].Field)
		}
		for _, r := range link.Routes {
			via, _ := netip.ParseAddr(r.Via)
			for _, own := range link.Prefixes() {
				if via.Is4() && own.Contains(via) && !isHostAddress(netip.PrefixFrom(via, own.Bits())) {
					add(link.Field, "its router %s is the network or broadcast address of %s; choose another", via,
						own.Masked())
				}
			}
		}
		if (link.DHCP6 || link.AcceptRA != nil && *link.AcceptRA) && link.MTU > 0 && link.MTU < minIPv6MTU {
			add(link.Field+".mtu", "IPv6 needs at least %d", minIPv6MTU)
		}
	}
	connected := slices.ContainsFunc(links, func(l *Link) bool { return l.HasIP() && links.HasNIC(l) })
	assigned := c.Network.SubnetOf(RoleManagement) == "" || len(c.SubnetAddresses) > 0 // a site has no addresses
	if i := slices.IndexFunc(links, func(l *Link) bool { return l.HasIP() }); i >= 0 && !connected && assigned {
		add(links[i].Field, "it has no NIC, and no other link has an address; use a NIC, or a bond, VLAN or bridge on one")
	}
	return problems
}

// HasNIC reports whether a link is a NIC, or has one below it. The links must have no cycle.
func (l Links) HasNIC(link *Link) bool {
	return link.Kind == KindEthernet ||
		slices.ContainsFunc(link.Lower, func(name string) bool { return l.HasNIC(l.Named(name)) })
}

// selectsSameNIC reports whether two links are one NIC on any machine.
func (l *Link) selectsSameNIC(other *Link) bool {
	exact := func(a, b string) bool { return a != "" && a == b && !strings.ContainsAny(a, "*?") }
	a := l.Match
	b := other.Match
	ours, _ := net.ParseMAC(a.MAC)
	theirs, _ := net.ParseMAC(b.MAC)
	return l.Kind == KindEthernet && other.Kind == KindEthernet &&
		(a == b || exact(a.Name, b.Name) || exact(ours.String(), theirs.String()))
}
