package config

import (
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"slices"
	"strings"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/store"
)

// refuseAdded returns an error for problems that are not among the stored ones. Stored problems must not block a
// change.
func refuseAdded(problems []string, stored ...[]string) error {
	added := untolerated(problems, slices.Concat(stored...))
	if len(added) == 0 {
		return nil
	}
	return api.Invalid.Errorf("%s", strings.Join(added, "\n"))
}

// untolerated removes the tolerated ones from a list of problems.
func untolerated(problems, tolerated []string) []string {
	return slices.DeleteFunc(problems, func(p string) bool { return slices.Contains(tolerated, p) })
}

// member is a host with its configuration.
type member struct {
	*api.Host
	config *spec.Config // nil: not approved
}

// members returns all hosts, sorted by name. They and their configurations are shared.
func members(tx *store.Tx) (list []member) {
	store.Configs().Scan(tx) // fills the cache
	for _, h := range store.Hosts().Scan(tx) {
		list = append(list, member{h, store.Configs().Peek(tx, h.ID)})
	}
	slices.SortFunc(list, func(a, b member) int { return strings.Compare(a.Name, b.Name) })
	return list
}

// uses reports whether the host has an address, according to its configuration or its last report. The lease of an
// offline worker may have expired, and does not count.
func (m member) uses(address netip.Addr) bool {
	current := m.Availability != api.Offline || m.Personality.RunsControlPlane()
	return m.config != nil && m.config.Has(address.String()) ||
		current && slices.Contains(m.Addresses, address.String())
}

// routesVia reports whether an address is a gateway of the host.
func (m member) routesVia(address netip.Addr) bool {
	return m.config != nil && slices.ContainsFunc(m.config.Flat().Interfaces, func(i spec.Interface) bool {
		gateway, err := netip.ParseAddr(i.Gateway)
		return err == nil && gateway == address
	})
}

// checkAddressesFree refuses addresses that a change adds to a host and that are in use elsewhere on the site.
func checkAddressesFree(tx *store.Tx, h *api.Host, have, next *spec.Config) error {
	for _, address := range next.UniqueAddresses() {
		if have.Has(address.String()) {
			continue
		}
		for _, other := range members(tx) {
			var owner string
			switch {
			case other.ID == h.ID:
				continue
			case other.uses(address) || endpointOf(tx, other.ID) == address.String():
				owner = "host " + other.Name + " has it"
			case other.routesVia(address) && !slices.Contains(h.Addresses, address.String()):
				owner = "it is the gateway of host " + other.Name
			default:
				continue
			}
			return api.Invalid.Errorf("cannot configure host %s: cannot use address %q: %s; choose a free address",
				h.Name, address, owner)
		}
	}
	return nil
}

// checkSiteAddressesFree refuses addresses that a change adds to the site and that a host has by DHCP.
func checkSiteAddressesFree(hosts []member, have, next *spec.SiteConfig) error {
	for _, text := range next.VirtualIPs() {
		prefix, err := netip.ParsePrefix(text)
		if err != nil || slices.Contains(have.VirtualIPs(), text) {
			continue
		}
		if n := slices.IndexFunc(hosts, func(m member) bool { return m.uses(prefix.Addr()) }); n >= 0 {
			return api.Invalid.Errorf("cannot use %s as %s: host %s has it; choose a free address",
				prefix.Addr(), next.RoleOf(text), hosts[n].Name)
		}
	}
	return nil
}

// endpointOf returns the address of a store member's peer URL, or "" for other hosts.
func endpointOf(tx *store.Tx, id string) string {
	if vote := store.Votes().Peek(tx, id); vote != nil {
		return hostOf(vote.Peer)
	}
	return ""
}

func hostOf(address string) string {
	u, err := url.Parse(address)
	if err != nil {
		return ""
	}
	return u.Hostname()
}

// canonicalMAC returns a MAC address in the kernel's format.
func canonicalMAC(text string) string {
	if mac, err := net.ParseMAC(text); err == nil {
		return mac.String()
	}
	return text
}

// interfaceOf returns the entry of a configuration for a NIC; nil if there is none.
func interfaceOf(c *spec.Config, mac string) *spec.Interface {
	for n := range c.Interfaces {
		if canonicalMAC(c.Interfaces[n].ID()) == canonicalMAC(mac) {
			return &c.Interfaces[n]
		}
	}
	return nil
}

// checkInterfaces refuses NICs that a change adds and that the machine does not have, or that are listed in two
// notations.
func checkInterfaces(machine *api.Inventory, have, next *spec.Config) error {
	for n, i := range next.Interfaces {
		listed := slices.ContainsFunc(have.Interfaces, func(old spec.Interface) bool { return old.MAC == i.MAC })
		twice := slices.ContainsFunc(slices.Delete(slices.Clone(next.Interfaces), n, n+1),
			func(other spec.Interface) bool { return canonicalMAC(other.MAC) == canonicalMAC(i.MAC) })
		switch {
		case listed:
		case twice:
			return fmt.Errorf("interface %s is listed twice; put all its addresses into one entry", i.MAC)
		case !slices.Contains(machine.MACs(), canonicalMAC(i.MAC)):
			return fmt.Errorf("it has no interface %s, only %s", i.MAC, strings.Join(machine.MACs(), ", "))
		}
	}
	return nil
}
