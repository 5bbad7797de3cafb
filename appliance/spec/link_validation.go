package spec

import (
	"cmp"
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// Limits of a network section.
const (
	maxLinks   = 128 // links and subnets together
	maxEntries = 64  // addresses, or routes, of one link
)

var (
	linkName = regexp.MustCompile(`^[A-Za-z][A-Za-z0-9_.-]{0,14}$`) // IFNAMSIZ
	// Names that the kernel refuses, or that Kubernetes and OpenStack use.
	reservedLink = regexp.MustCompile(`^(lo|all|default|bonding_masters|br-int|ovs-.*|veth.*|tap.*)$`)
	podVeth      = regexp.MustCompile(`^veth[0-9a-f]{7,8}$`)
	nicPattern   = regexp.MustCompile(`^[A-Za-z0-9_.*?-]{0,64}$`)
	pciPattern   = regexp.MustCompile(`^([0-9a-f]{4,5}:[0-9a-f]{2}:[0-9a-f]{2}\.[0-7]|[0-9a-f:.]*[*?][0-9a-f:.*?]*)$`)
)

// fieldError returns an error that names a field by its path, from which the command line finds the line.
func fieldError(field, format string, args ...any) error {
	if !isPlain(field) {
		field = strconv.Quote(field)
	}
	return fmt.Errorf("cannot use %s: %s", field, fmt.Sprintf(format, args...))
}

// Validate checks everything that does not depend on a host. The section may be nil.
func (n *Network) Validate() error {
	switch {
	case n == nil:
		return nil
	case n.Version != 0 && n.Version != 2:
		return fieldError("network.version", "want 2")
	case n.Renderer != "" && n.Renderer != "networkd":
		return fieldError("network.renderer", "hosts do not support NetworkManager; remove the field, or use networkd")
	case n.size() > maxLinks:
		return fieldError("network", "want at most %d links and subnets", maxLinks)
	}
	links := n.defined()
	err := links.each(links.checkName, links.checkLower, links.checkPeer, (*Link).checkKind, (*Link).checkValues,
		(*Link).checkOptions, (*Link).checkAuth)
	if err != nil {
		return err
	}
	if err := cmp.Or(links.checkCycles(), n.validateSubnets(&links)); err != nil {
		return err
	}
	links.inheritMTUs()
	return links.each(links.checkName, links.checkMTU, links.checkIP, links.routeChecker())
}

// each runs the checks in order, each on all links, and returns the first error.
func (l Links) each(checks ...func(*Link) error) error {
	for _, check := range checks {
		for _, link := range l {
			if err := check(link); err != nil {
				return err
			}
		}
	}
	return nil
}

func (l Links) checkName(link *Link) error {
	ownVeth := link.Kind == KindVeth && strings.HasPrefix(link.Name, "veth") && !podVeth.MatchString(link.Name)
	switch first := l.Named(link.Name); {
	case !linkName.MatchString(link.Name):
		return fieldError(link.Field, "want a link name of up to 15 letters, digits and _ . -, not %q", link.Name)
	case reservedLink.MatchString(link.Name) && !ownVeth:
		return fieldError(link.Field, "the name is reserved; choose another")
	case first != link:
		return fieldError(link.Field, "the %s %s has the same name; rename one of them", first.Kind, link.Name)
	}
	return nil
}

func (l Links) unknown(field, name string) error {
	return fieldError(field, "no link is named %q; define it under ethernets, bonds, vlans or bridges", name)
}

func (l Links) checkLower(link *Link) error {
	field := link.Field + ".interfaces"
	if link.Kind == KindVLAN {
		field = link.Field + ".link"
	}
	for i, name := range link.Lower {
		switch lower := l.Named(name); {
		case lower == nil:
			return l.unknown(field, name)
		case link.Kind == KindVLAN:
			return l.checkParent(field, lower)
		case lower.Master != link.Name || slices.Contains(link.Lower[:i], name):
			return fieldError(field, "%s is already a member of %s; list it only once", name, lower.Master)
		case link.Kind == KindBond && lower.Kind != KindEthernet:
			return fieldError(field, "%s is a %s; bond the NICs, and put other links on the bond", name, lower.Kind)
		case lower.Kind == KindBridge:
			return fieldError(field, "%s is a bridge; put its ports into one bridge", name)
		}
	}
	return nil
}

func (l Links) checkPeer(link *Link) error {
	if peer := l.Named(link.Peer); link.Kind == KindVeth && (peer == nil || peer == link || peer.Peer != link.Name) {
		return fieldError(link.Field+".peer", "want another entry of virtual-ethernets whose peer is %s", link.Name)
	}
	return nil
}

// checkParent refuses a VLAN on a bond's member. A bridge's port can have one, which takes the tagged frames.
func (l Links) checkParent(field string, parent *Link) error {
	if master := l.Named(parent.Master); master != nil && master.Kind == KindBond {
		return fieldError(field, "%s is a member of %s; put the VLAN on the bond", parent.Name, master.Name)
	}
	return nil
}

func (l Links) checkCycles() error {
	acyclic := map[*Link]bool{}
	var visit func(link *Link, above []string) error
	visit = func(link *Link, above []string) error {
		if i := slices.Index(above, link.Name); i >= 0 {
			return fieldError(link.Field, "the links form a cycle, %s; put one of them on a NIC or bond instead",
				strings.Join(append(above[i:], link.Name), " on "))
		}
		for _, name := range link.Lower {
			if lower := l.Named(name); !acyclic[lower] {
				if err := visit(lower, append(above, link.Name)); err != nil {
					return err
				}
			}
		}
		acyclic[link] = true
		return nil
	}
	return l.each(func(link *Link) error { return visit(link, nil) })
}

// checkKind checks the settings that only one kind of link has.
func (l *Link) checkKind() error {
	mac, _ := net.ParseMAC(l.Match.MAC)
	switch m, delay := l.Match, l.Bridge.ForwardDelay; {
	case !nicPattern.MatchString(m.Name), !nicPattern.MatchString(m.Driver):
		return fieldError(l.Field+".match", "want one name or driver, with the wildcards * and ? if needed")
	case m.Path != "" && !pciPattern.MatchString(m.PCI()):
		return fieldError(l.Field+".match.path", "want a PCI address such as 0000:01:00.0, not %q", m.Path)
	case m.MAC != "" && len(mac) != 6:
		return fieldError(l.Field+".match.macaddress", "want one such as 52:54:00:12:34:56, not %q", m.MAC)
	case l.Kind == KindVLAN && (l.VLAN < 1 || l.VLAN > 4094):
		return fieldError(l.Field+".id", "want a VLAN ID from 1 to 4094")
	case delay < 0 || delay == 1 || delay > 20:
		return fieldError(l.Field+".parameters.forward-delay", "want 2 to 20 seconds, so that a trial can pass")
	case l.Bridge.unknown != "":
		return fieldError(l.Field+".parameters", "unknown field %q; want stp or forward-delay", l.Bridge.unknown)
	case l.Kind == KindBond:
		return l.checkBond()
	}
	return nil
}

func (l *Link) checkBond() error {
	withPrimary := []string{ActiveBackup, "balance-tlb", "balance-alb"}
	switch b, field := l.Bond, l.Field+".parameters."; {
	case len(l.Lower) == 0:
		return fieldError(l.Field+".interfaces", "want at least one member")
	case !slices.Contains(append(withPrimary, LACP, "balance-rr", "balance-xor", "broadcast"), b.Mode):
		return fieldError(field+"mode", "want 802.3ad (LACP), active-backup, balance-rr, balance-xor, balance-tlb, "+
			"balance-alb or broadcast, not %q", b.Mode)
	case !slices.Contains([]string{"", "fast", "slow"}, b.LACPRate):
		return fieldError(field+"lacp-rate", "want fast or slow")
	case !slices.Contains([]string{"", "layer2", "layer2+3", "layer3+4"}, b.HashPolicy):
		return fieldError(field+"transmit-hash-policy", "want layer2, layer2+3 or layer3+4")
	case b.MinLinks < 0 || b.MinLinks > len(l.Lower):
		return fieldError(field+"min-links", "want at most the number of members, %d", len(l.Lower))
	case b.Primary != "" && (!slices.Contains(withPrimary, b.Mode) || !slices.Contains(l.Lower, b.Primary)):
		return fieldError(field+"primary", "want a member of a bond in mode active-backup, balance-tlb or balance-alb")
	}
	return nil
}

// checkValues checks the syntax of the settings that all kinds of link have.
func (l *Link) checkValues() error {
	if max(len(l.Addresses), len(l.Routes), len(l.Nameservers.Addresses), len(l.Nameservers.Search)) > maxEntries {
		return fieldError(l.Field, "want at most %d entries in each list", maxEntries)
	}
	if l.DHCPIdentifier != "" && l.DHCPIdentifier != "mac" {
		return fieldError(l.Field+".dhcp-identifier", "hosts always use mac; remove the field")
	}
	for _, text := range l.Addresses {
		address, err := netip.ParsePrefix(text)
		if err != nil {
			return fieldError(l.Field+".addresses", "want a prefix length, as in 10.77.0.2/24, not %q", text)
		}
		if err := checkAddress(address); err != nil {
			return fieldError(l.Field+".addresses", "%s: %v", text, err)
		}
	}
	for _, server := range l.Nameservers.Addresses {
		if !isAddress(server) || checkNameServer(server) != nil {
			return fieldError(l.Field+".nameservers.addresses", "want the address of a name server, not %q", server)
		}
	}
	return cmp.Or(checkMTURange(l.Field, l.MTU), checkDomains(l.Field+".nameservers.search", l.Nameservers.Search))
}

// checkOptions checks the MAC address, the link-local addresses and the use of leases.
func (l *Link) checkOptions() error {
	switch mac, _ := net.ParseMAC(l.MAC); {
	case l.MAC != "" && l.Kind == KindEthernet:
		return fieldError(l.Field+".macaddress", "a NIC keeps its MAC address; select the NIC with match.macaddress, "+
			"or set the address on a bond or bridge")
	case l.MAC != "" && (len(mac) != 6 || mac[0]&1 != 0 || slices.Max(mac) == 0):
		return fieldError(l.Field+".macaddress", "want a unicast address such as 52:54:00:12:34:56, not %q", l.MAC)
	case slices.ContainsFunc(l.LinkLocal, func(family string) bool { return family != "ipv4" && family != "ipv6" }):
		return fieldError(l.Field+".link-local", "want a list of ipv4 and ipv6, or [] for neither")
	}
	for i, o := range []DHCPOverrides{l.DHCP4Overrides, l.DHCP6Overrides} {
		if !slices.Contains([]string{"", "true", "false", "yes", "no", "route"}, strings.ToLower(o.UseDomains)) {
			return fieldError(fmt.Sprintf("%s.dhcp%d-overrides.use-domains", l.Field, 4+2*i),
				"want true, false or route, not %q", o.UseDomains)
		}
	}
	return nil
}

func checkMTURange(field string, mtu int) error {
	if mtu != 0 && (mtu < 576 || mtu > 65535) {
		return fieldError(field+".mtu", "want 576 to 65535")
	}
	return nil
}

func checkDomains(field string, domains []string) error {
	for _, domain := range domains {
		if !isDomainName(domain) {
			return fieldError(field, "want one domain in each entry, such as harbor.example, not %q", domain)
		}
	}
	return nil
}

func (l Links) checkMTU(link *Link) error {
	for _, name := range link.Lower {
		if mtu := cmp.Or(l.Named(name).MTU, EthernetMTU); link.MTU > mtu {
			return fieldError(link.Field+".mtu", "%d is above the MTU of %s, %d; raise that, or lower this one",
				link.MTU, name, mtu)
		}
	}
	if err := (&Interface{MTU: link.MTU, Addresses: link.Addresses}).checkMTU(); err != nil {
		return fieldError(link.Field+".mtu", "%v", err)
	}
	return nil
}

// checkIP checks a link against those that precede it.
func (l Links) checkIP(link *Link) error {
	if link.Master != "" && link.HasIP() {
		return fieldError(link.Field, "it is a member of %s; move its addresses, routes and DHCP there", link.Master)
	}
	own := link.Prefixes()
	for _, other := range l[:slices.Index(l, link)] {
		if link.Kind == KindVLAN && other.VLAN == link.VLAN && other.Lower[0] == link.Lower[0] {
			return fieldError(link.Field+".id", "%s has the same VLAN ID and link; remove one of them", other.Name)
		}
		for _, theirs := range other.Prefixes() {
			for _, ours := range own {
				single := ours.IsSingleIP() || theirs.IsSingleIP()
				if ours.Overlaps(theirs) && !single && !ours.Addr().IsLinkLocalUnicast() {
					return fieldError(link.Field+".addresses", "%s overlaps %s of %s; use a bond or another subnet",
						ours.Masked(), theirs.Masked(), other.Name)
				}
			}
		}
	}
	return nil
}

// Prefixes returns the static addresses.
func (s *LinkSettings) Prefixes() []netip.Prefix {
	return (&Interface{Addresses: s.Addresses}).Prefixes()
}

// routeChecker returns a check of routes, which also refuses two with the same destination and metric.
func (l Links) routeChecker() func(*Link) error {
	owners := map[string]string{}
	return func(link *Link) error {
		for _, r := range link.Routes {
			if err := link.checkRoute(r); err != nil {
				return fieldError(link.Field+".routes", "%v", err)
			}
			key := fmt.Sprint(r.Destination(), r.Priority())
			if owner := owners[key]; owner != "" {
				return fieldError(link.Field+".routes", "%s ranks the same as %s; give the backup a higher metric",
					r, owner)
			}
			owners[key] = r.String() + " on " + link.Name
		}
		return nil
	}
}

func (s *LinkSettings) checkRoute(r Route) error {
	to := r.Destination()
	own := s.Prefixes()
	via, _ := netip.ParseAddr(r.Via)
	advertised := via.Is6() && (via.IsLinkLocalUnicast() || s.DHCP6 || s.AcceptRA != nil && *s.AcceptRA)
	switch {
	case (r.Via != "" || r.To == "default") && (!isAddress(r.Via) || !isUnicast(via)):
		return fmt.Errorf("want the address of a router, not %q", r.Via)
	case !to.IsValid() || to != to.Masked():
		return fmt.Errorf("want default or a network such as 192.0.2.0/24 as the destination, not %q", r.To)
	case r.Scope != "" && !(r.Scope == "link" && r.Via == "" || r.Scope == "global" && r.Via != ""):
		return fmt.Errorf("want the scope link for a route without via, or global for one with it, not %q", r.Scope)
	case r.MTU != 0 && r.MTU < 576, r.AdvertisedMSS != 0 && r.AdvertisedMSS < 536:
		return fmt.Errorf("want an mtu of at least 576 and an advertised-mss of at least 536 for %s", to)
	case r.Via == "":
		return nil
	case via.Is4() != to.Addr().Is4():
		return fmt.Errorf("%s and its router %s must both be IPv4, or both IPv6", to, via)
	case slices.ContainsFunc(own, func(p netip.Prefix) bool { return p.Addr() == via }):
		return fmt.Errorf("%s is the address of the host or of its network; want the router's", via)
	case r.OnLink, advertised, via.Is4() && s.DHCP4,
		slices.ContainsFunc(own, func(p netip.Prefix) bool { return p.Contains(via) }):
		return nil
	}
	return fmt.Errorf("router %s is in no subnet of the link; correct it, or use a route with on-link: true", via)
}
