package spec

import (
	"cmp"
	"fmt"
	"iter"
	"maps"
	"net/netip"
	"slices"
	"strings"
)

// Roles of subnets.
const (
	RoleManagement   = "management"   // the store, the API and heartbeats
	RoleProvisioning = "provisioning" // network boot and installation
	RoleCluster      = "cluster"      // Kubernetes nodes and pods, and OpenStack
	RoleStorage      = "storage"      // Ceph
	RoleExternal     = "external"     // the site addresses
)

// AllSubnets yields the subnets, sorted by name. The section may be nil.
func (n *Network) AllSubnets() iter.Seq2[string, Subnet] {
	return sorted(cmp.Or(n, &Network{}).Subnets)
}

// SubnetOf returns the name of the subnet that has a role, or "" if there is none. The section may be nil.
func (n *Network) SubnetOf(role string) string {
	for name, s := range n.AllSubnets() {
		if slices.Contains(s.Roles, role) {
			return name
		}
	}
	if role == RoleManagement || role == RoleProvisioning {
		return ""
	}
	return n.SubnetOf(RoleManagement)
}

// RoleAddress returns the host's address in the subnet of a role. The configuration may be nil.
func (c *Config) RoleAddress(role string) (address netip.Addr, found bool) {
	if c == nil || c.Network == nil {
		return address, false
	}
	prefix, found := c.addressIn(c.Network.SubnetOf(role))
	return prefix.Addr(), found
}

func (c *Config) addressIn(subnet string) (address netip.Prefix, found bool) {
	own, err := netip.ParseAddr(c.SubnetAddresses[subnet])
	return netip.PrefixFrom(own, c.Network.Subnets[subnet].Prefix().Bits()), err == nil
}

// Prefix returns the network of a valid subnet.
func (s Subnet) Prefix() netip.Prefix {
	prefix, _ := netip.ParsePrefix(s.CIDR)
	return prefix
}

// isHost reports whether a host may have an address in the subnet.
func (s Subnet) isHost(address netip.Addr) bool {
	network := s.Prefix()
	return network.Contains(address) && checkAddress(netip.PrefixFrom(address, network.Bits())) == nil
}

// InPool reports whether the site may assign an address to a host.
func (s Subnet) InPool(address netip.Addr) bool {
	first, last, valid := s.span(s.Pool)
	return valid && !address.Less(first) && !last.Less(address)
}

func (s Subnet) isRouter(address netip.Addr) bool {
	return slices.ContainsFunc(s.routes(), func(r Route) bool {
		via, _ := netip.ParseAddr(r.Via)
		return via == address
	})
}

func (s Subnet) routes() []Route {
	if s.Gateway == "" {
		return s.Routes
	}
	return append([]Route{{To: "default", Via: s.Gateway, Metric: s.Metric}}, s.Routes...)
}

// span parses FIRST-LAST, and reports whether those are addresses for hosts of the subnet.
func (s Subnet) span(text string) (first, last netip.Addr, valid bool) {
	from, to, _ := strings.Cut(text, "-")
	first, _ = netip.ParseAddr(strings.Trim(from, " "))
	last, _ = netip.ParseAddr(strings.Trim(to, " "))
	return first, last, s.isHost(first) && s.isHost(last) && !last.Less(first)
}

// validateSubnets checks the subnets, and attaches each to links with its network address.
func (n *Network) validateSubnets(links *Links) error {
	defined := slices.Clone(*links)
	for name, s := range n.AllSubnets() {
		field := "network.subnets." + name
		if name == "" || CheckName(name) != nil {
			return fieldError(field, "want a name of a-z, 0-9 and inner hyphens")
		}
		if err := cmp.Or(s.validate(field), n.checkAmongSubnets(field, name), s.checkLink(field, defined)); err != nil {
			return err
		}
		if link := links.attach(name, s, s.Prefix()); s.MTU != 0 && link.MTU != s.MTU {
			return fieldError(field+".mtu", "its link %s has the MTU %d; use the same, or another VLAN",
				link.Name, link.MTU)
		}
	}
	if len(n.Subnets) > 0 && n.SubnetOf(RoleManagement) == "" {
		return fieldError("network.subnets", "none has the role management; add roles: [management] to one")
	}
	return nil
}

func (s Subnet) validate(field string) error {
	first, last, hasPool := s.span(s.Pool)
	from, to, hasRange := s.span(s.Range)
	switch network := s.Prefix(); {
	case !network.IsValid() || network != network.Masked():
		return fieldError(field+".cidr", "want a network such as 10.77.0.0/24, not %q", s.CIDR)
	case s.VLAN < 0 || s.VLAN > 4094:
		return fieldError(field+".vlan", "want a VLAN ID from 1 to 4094")
	case !hasPool:
		return fieldError(field+".pool", "want FIRST-LAST of host addresses in %s, not %q", network, s.Pool)
	case s.Range != "" && !hasRange:
		return fieldError(field+".range", "want FIRST-LAST of host addresses in %s, not %q", network, s.Range)
	case hasRange && !last.Less(from) && !to.Less(first):
		return fieldError(field+".range", "it overlaps the pool %s; give each its own addresses", s.Pool)
	case len(s.Routes) > maxEntries:
		return fieldError(field+".routes", "want at most %d", maxEntries)
	}
	for i, r := range s.routes() {
		switch err := (&LinkSettings{Addresses: []string{s.CIDR}}).checkRoute(r); {
		case err != nil && i == 0 && s.Gateway != "":
			return fieldError(field+".gateway", "%v", err)
		case err != nil:
			return fieldError(field+".routes", "%v", err)
		}
	}
	return checkMTURange(field, s.MTU)
}

func (s Subnet) checkLink(field string, links Links) error {
	switch link, carrier := links.Named(s.Link), links.carrier(s); {
	case link == nil:
		return links.unknown(field+".link", s.Link)
	case carrier != nil && carrier.Master != "":
		return fieldError(field+".link", "%s is a member of %s; put the subnet there", carrier.Name, carrier.Master)
	default:
		return links.checkParent(field+".link", link)
	}
}

// checkAmongSubnets checks the roles, addresses and gateway of a subnet against those that precede it.
func (n *Network) checkAmongSubnets(field, name string) error {
	s := n.Subnets[name]
	ofAllHosts := []string{RoleManagement, RoleCluster, RoleStorage}
	for _, role := range s.Roles {
		switch everywhere := slices.Contains(ofAllHosts, role); {
		case !everywhere && role != RoleProvisioning && role != RoleExternal:
			return fieldError(field+".roles", "want management, provisioning, cluster, storage or external, not %q",
				role)
		case n.SubnetOf(role) != name:
			return fieldError(field+".roles", "subnet %s also has the role %s; remove one", n.SubnetOf(role), role)
		case everywhere && s.ControllersOnly:
			return fieldError(field+".controllers-only", "all hosts need the role %s; remove the field", role)
		}
	}
	for earlier, other := range n.AllSubnets() {
		switch {
		case earlier == name:
			return nil
		case other.Prefix().Overlaps(s.Prefix()):
			return fieldError(field+".cidr", "%s overlaps %s of subnet %s; choose another network, "+
				"or give one subnet several roles", s.CIDR, other.CIDR, earlier)
		case s.Gateway != "" && other.Gateway != "" && s.Metric == other.Metric &&
			s.Prefix().Addr().Is4() == other.Prefix().Addr().Is4():
			return fieldError(field+".gateway", "subnet %s also has a gateway; give the backup a higher metric",
				earlier)
		}
	}
	return nil
}

// validateSubnetAddresses checks the host's addresses in valid subnets.
func (c *Config) validateSubnetAddresses() error {
	for name, text := range sorted(c.SubnetAddresses) {
		address, _ := netip.ParseAddr(text)
		switch s, found := cmp.Or(c.Network, &Network{}).Subnets[name]; {
		case !found:
			return fieldError("subnetAddresses."+name, "the host has no such subnet; remove the entry")
		case !s.isHost(address) || s.isRouter(address):
			return fieldError("subnetAddresses."+name, "want a free address in %s without prefix length, not %q",
				s.CIDR, text)
		}
	}
	return nil
}

// AssignAddresses completes SubnetAddresses for a valid network section. In a subnet without an entry, the host gets
// the first of own that is in it, or else the first address of the pool that is neither taken nor a server's.
func (c *Config) AssignAddresses(controller bool, own []netip.Addr, taken func(netip.Addr) bool) error {
	assigned := map[string]string{}
	maps.Copy(assigned, c.SubnetAddresses)
	for name, s := range c.Network.AllSubnets() {
		if assigned[name] != "" || s.ControllersOnly && !controller {
			continue
		}
		if i := slices.IndexFunc(own, s.isHost); i >= 0 {
			assigned[name] = own[i].String()
			continue
		}
		address, last, _ := s.span(s.Pool)
		for servers := c.Servers(); taken(address) || slices.Contains(servers, address); address = address.Next() {
			if address == last {
				return fieldError("network.subnets."+name+".pool", "%s is exhausted; enlarge it", s.Pool)
			}
		}
		assigned[name] = address.String()
	}
	c.SubnetAddresses = nil
	if len(assigned) > 0 {
		c.SubnetAddresses = assigned
	}
	return nil
}

// ValidateNetwork checks that the network section can apply to all hosts.
func (s *SiteConfig) ValidateNetwork() error {
	n := s.Network
	if err := n.Validate(); err != nil {
		return err
	}
	for _, link := range n.defined() {
		if len(link.Addresses) > 0 {
			return fieldError(link.Field+".addresses", "all hosts would have them; define the network under subnets, "+
				"or set them with roost host config")
		}
		if link.MAC != "" {
			return fieldError(link.Field+".macaddress", "all hosts would have it; set it with roost host config")
		}
	}
	name := n.SubnetOf(RoleExternal)
	if name == "" {
		return nil
	}
	for _, address := range (&Interface{Addresses: s.Addresses}).Prefixes() {
		network := n.Subnets[name].Prefix()
		if address.Addr().Is4() == network.Addr().Is4() && address.Masked() != network {
			return fmt.Errorf("cannot use %q as site address (addresses): want one in %s, because subnet %s has the "+
				"role external", address, network, name)
		}
	}
	return nil
}

// ForSite returns the part of a first controller's section that other hosts inherit: nothing unless it has subnets,
// and no link's own IP or MAC addresses, or the routes that depend on them.
func (n *Network) ForSite() *Network {
	if n == nil || len(n.Subnets) == 0 {
		return nil
	}
	out := n.withAuths(func(string, Auth) *Auth { return nil }) // the credentials are the host's own
	return out.mapLinks(func(_ string, s *LinkSettings) { s.removeAddresses() })
}

func (s *LinkSettings) removeAddresses() {
	s.MAC = ""
	if len(s.Addresses) > 0 {
		s.Addresses = nil
		s.Routes = nil
		s.Gateway4 = ""
		s.Gateway6 = ""
	}
}
