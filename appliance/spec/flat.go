package spec

import (
	"cmp"
	"encoding/json"
	"net/netip"
	"reflect"
	"slices"
	"strings"
)

// Flat returns a valid configuration in the form that it would have without a network section, for code that needs
// addresses but not links. Interfaces then has an entry with a Name for each subnet of the host, and for each link with
// addresses of its own or DHCP. The host's main address comes first. Provisioning is the name of an entry.
func (c *Config) Flat() *Config {
	if c.Network == nil {
		return c
	}
	out := *c
	out.Network = nil
	out.SubnetAddresses = nil
	out.Interfaces = c.flatInterfaces()
	out.Provisioning = ""
	if name := c.Network.SubnetOf(RoleProvisioning); name != "" {
		out.PXE = "off"
		out.Range = c.Network.Subnets[name].Range
		if _, assigned := c.addressIn(name); assigned {
			out.Provisioning = subnetEntry(name)
			out.PXE = "dhcp"
		}
		if out.PXE == "dhcp" && out.Range == "" {
			out.PXE = "proxy"
		}
		return &out
	}
	served := c.servedAddress()
	for n, i := range out.Interfaces {
		if at := slices.IndexFunc(i.Prefixes(), func(p netip.Prefix) bool { return p.Contains(served) }); at >= 0 {
			out.Provisioning = i.Name
			out.Interfaces[n].Addresses = slices.Concat(i.Addresses[at:], i.Addresses[:at])
		}
	}
	if out.Provisioning == "" {
		out.PXE = "off"
	}
	return &out
}

// servedAddress returns an address of the network in which the fields provisioning and range serve network boot.
func (c *Config) servedAddress() netip.Addr {
	first, _, err := c.DHCPRange()
	for _, i := range c.Interfaces {
		if own := i.Prefixes(); err != nil && len(own) > 0 && strings.EqualFold(i.MAC, c.Provisioning) {
			return own[0].Addr()
		}
	}
	return first
}

func subnetEntry(name string) string { return "of subnet " + name }

func (c *Config) flatInterfaces() (list []Interface) {
	links := c.Links()
	for name, s := range c.Network.AllSubnets() {
		if address, assigned := c.addressIn(name); assigned {
			list = append(list, Interface{
				Name: subnetEntry(name), Addresses: []string{address.String()}, Gateway: s.Gateway,
				MTU: links.carrier(s).MTU,
			})
		}
	}
	for _, link := range c.Network.defined() {
		i := Interface{
			Name: link.Name, DHCP: link.DHCP4 || link.DHCP6, Addresses: link.Addresses, MTU: links.Named(link.Name).MTU,
		}
		for _, r := range link.Routes {
			if own := i.Prefixes(); len(own) > 0 && r.Destination().Bits() == 0 && r.Destination().Overlaps(own[0]) {
				i.Gateway = cmp.Or(i.Gateway, r.Via)
			}
		}
		if i.DHCP || len(i.Addresses) > 0 {
			list = append(list, i)
		}
	}
	// The entry of interfaces from which an address was taken over still reserves it, and keeps it the main one.
	former := func(i Interface) int {
		return slices.IndexFunc(c.Interfaces, func(old Interface) bool {
			return slices.ContainsFunc(old.Addresses, func(a string) bool { return slices.Contains(i.Addresses, a) })
		})
	}
	for n, i := range list {
		list[n].Kept = former(i) >= 0 && c.Interfaces[former(i)].Kept
	}
	management := subnetEntry(c.Network.SubnetOf(RoleManagement))
	rank := func(i Interface) int {
		return slices.Index([]bool{i.Name == management, former(i) == 0, i.Gateway != "", true}, true)
	}
	slices.SortStableFunc(list, func(a, b Interface) int { return rank(a) - rank(b) })
	return list
}

// ID identifies the interface in its configuration, and in messages.
func (i *Interface) ID() string { return cmp.Or(i.Name, i.MAC) }

// SameLinks reports whether two valid configurations give a host the same links, addresses and routes.
func (c *Config) SameLinks(other *Config) bool {
	if c.Network == nil && other.Network == nil {
		return len(c.Interfaces)+len(other.Interfaces) == 0 || reflect.DeepEqual(c.Interfaces, other.Interfaces)
	}
	text := func(links Links) string {
		for _, link := range links {
			link.Field = ""
			link.Lower = append([]string{}, link.Lower...)
		}
		b, _ := json.Marshal(links) // plain structs; empty and missing lists are the same
		return string(b)
	}
	return text(c.Links()) == text(other.Links())
}
