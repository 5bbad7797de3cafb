package firewall

import (
	"cmp"
	"net"
	"net/netip"
	"slices"
	"strings"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/store"
	"roost/images"
)

// Members are the addresses of a site.
type Members struct {
	Hosts []netip.Prefix `json:"hosts"`
	// Addresses of routers that hosts are behind, and share with strangers.
	NAT     []netip.Prefix `json:"nat,omitempty"`
	Subnets []netip.Prefix `json:"subnets"` // internal networks
	// Store has the members of the store. A host adds the former ones: two that return after the site has continued
	// without them have a quorum, and stop only once the store's port has refused them.
	Store []netip.Prefix `json:"store,omitempty"`

	MACs  []string      `json:"macs,omitempty"`  // MAC addresses of the hosts
	Ports []images.Port `json:"ports,omitempty"` // ports of the active controller, whose recipe may have more
}

const maxFormer = 64 // addresses of former members of the store

// after returns the members with the store's addresses from an earlier list, the most recent first.
func (m Members) after(earlier Members) Members {
	former := without(earlier.Store, m.Store)
	m.Store = slices.Concat(m.Store, former[:min(len(former), maxFormer)])
	return m
}

func without(list, others []netip.Prefix) []netip.Prefix {
	return slices.DeleteFunc(slices.Clone(list), func(p netip.Prefix) bool { return slices.Contains(others, p) })
}

// MembersOf returns the addresses of the approved hosts. It includes those that a host is about to take, and the one to
// which a member of the store returns after a failed trial.
func MembersOf(tx *store.Tx) Members {
	site := &spec.SiteConfig{}
	if revisions := store.SiteRevisions().Scan(tx); len(revisions) > 0 {
		site = revisions[len(revisions)-1].Config
	}
	return MembersWith(tx, site, nil)
}

// MembersWith is [MembersOf] for a site configuration, and for the changed configurations of some hosts, by host ID.
func MembersWith(tx *store.Tx, site *spec.SiteConfig, changed map[string]*spec.Config) (m Members) {
	store.Inventories().Scan(tx) // fills the cache
	var hosts, nat, voters []string
	for _, h := range store.Hosts().Scan(tx) {
		if h.Phase == api.Discovered {
			continue
		}
		hosts = append(hosts, h.Addresses...)
		nat = append(nat, h.NATAddress)
		if vote := store.Votes().Peek(tx, h.ID); vote != nil {
			hosts = append(hosts, vote.Address())
			voters = append(voters, vote.Address(), h.NATAddress)
		}
		c := cmp.Or(changed[h.ID], store.Configs().Peek(tx, h.ID))
		if machine := store.Inventories().Peek(tx, h.ID); machine != nil {
			m.MACs = append(m.MACs, macsOf(c, machine.Links)...)
		}
		if c != nil {
			for _, i := range c.Flat().Interfaces {
				hosts = append(hosts, i.Addresses...)
			}
			hosts = append(hosts, c.SiteAddresses...)
			m.Subnets = append(m.Subnets, subnetsOf(c)...)
		}
	}
	slices.Sort(m.MACs)
	m.MACs = slices.Compact(m.MACs)
	hosts = append(hosts, site.VirtualIPs()...)
	m.Subnets = normalize(m.Subnets)
	for _, h := range store.Hosts().Scan(tx) {
		inSubnets := func(p netip.Prefix) bool { return contains(m.Subnets, p.Addr()) }
		if h.Phase != api.Discovered && !slices.ContainsFunc(parse(h.Addresses...), inSubnets) {
			m.Subnets = append(m.Subnets, leasedSubnets(store.Inventories().Peek(tx, h.ID))...)
		}
	}
	m.Hosts = addresses(hosts)
	m.NAT = addresses(nat)
	m.Store = addresses(voters)
	m.Subnets = normalize(m.Subnets)
	return m
}

// subnetsOf returns the subnets of a host that are not only external, or else the networks of its static addresses.
func subnetsOf(c *spec.Config) (list []netip.Prefix) {
	for _, s := range c.Network.AllSubnets() {
		if !slices.Equal(s.Roles, []string{spec.RoleExternal}) {
			list = append(list, s.Prefix())
		}
	}
	flat := c.Flat()
	declared := len(list) > 0
	for _, i := range flat.Interfaces {
		if !declared || i.ID() == flat.Provisioning {
			list = append(list, i.Prefixes()...)
		}
	}
	return list
}

// macsOf returns the MAC addresses of a host's NICs and configured links. Those of other links change too often.
func macsOf(c *spec.Config, links []api.Link) (list []string) {
	for _, link := range links {
		mac, err := net.ParseMAC(link.MAC)
		if err != nil || len(mac) != 6 || strings.HasPrefix(mac.String(), spec.GuestMACPrefix) {
			continue // a virtual function keeps the address of its last VM
		}
		if link.Kind == spec.KindEthernet || c != nil && c.AllLinks().Named(link.Name) != nil {
			list = append(list, mac.String())
		}
	}
	return list
}

// leasedSubnets returns the networks of a machine, which may be nil.
func leasedSubnets(machine *api.Inventory) (list []netip.Prefix) {
	if machine == nil {
		return nil
	}
	for _, link := range machine.Links {
		list = append(list, parse(link.Addresses...)...)
	}
	const shortest = 8 // a DHCP server must not make the internet a subnet
	return slices.DeleteFunc(list, func(p netip.Prefix) bool {
		return !p.Addr().IsGlobalUnicast() || p.Bits() < shortest
	})
}

// parse returns those texts that are addresses, with or without a prefix length.
func parse(texts ...string) (list []netip.Prefix) {
	for _, text := range texts {
		if address, err := netip.ParseAddr(text); err == nil {
			list = append(list, netip.PrefixFrom(address, address.BitLen()))
		} else if prefix, err := netip.ParsePrefix(text); err == nil {
			list = append(list, prefix)
		}
	}
	return list
}

// addresses is like parse, but ignores prefix lengths.
func addresses(texts []string) []netip.Prefix {
	list := parse(texts...)
	for i, p := range list {
		list[i] = netip.PrefixFrom(p.Addr(), p.Addr().BitLen())
	}
	return normalize(list)
}

// normalize returns the networks in order, without those inside another.
func normalize(list []netip.Prefix) (out []netip.Prefix) {
	list = slices.Clone(list)
	for i, p := range list {
		list[i] = p.Masked()
	}
	slices.SortFunc(list, netip.Prefix.Compare)
	for _, p := range list {
		if p.IsValid() && !p.Addr().Is4In6() && (len(out) == 0 || !out[len(out)-1].Contains(p.Addr())) {
			out = append(out, p)
		}
	}
	return out
}

func contains(list []netip.Prefix, address netip.Addr) bool {
	return slices.ContainsFunc(list, func(p netip.Prefix) bool { return p.Contains(address) })
}
