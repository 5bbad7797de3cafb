package api

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"roost/appliance/spec"
	"roost/images"
)

// Supplicants is the feature of releases that can authenticate NICs by IEEE 802.1X.
const Supplicants = images.FeatureSupplicant

// Link is the desired or actual state of a network interface.
type Link struct {
	Name string `json:"name"` // name in the kernel
	// Kind of the interface.
	Kind      string   `json:"kind" enum:"ethernet,bond,vlan,bridge,dummy,veth"`
	Lower     []string `json:"on,omitempty"`        // members of a bond, ports of a bridge, or parent of a VLAN
	Mode      string   `json:"mode,omitempty"`      // mode of a bond
	VLAN      int      `json:"vlan,omitempty"`      // VLAN ID
	MTU       int      `json:"mtu,omitempty"`       // MTU in bytes; absent if any is desired
	MAC       string   `json:"mac,omitempty"`       // MAC address in use; absent if any is desired
	DHCP      bool     `json:"dhcp,omitempty"`      // an address by DHCP is desired
	Addresses []string `json:"addresses,omitempty"` // IP addresses with prefix length
	Routes    []string `json:"routes,omitempty"`    // routes in the format of ip-route(8)
	// Actual state. A member of a bond is standby as a backup, and unaggregated if LACP has not selected it.
	State    string `json:"state,omitempty" enum:"up,down,standby,unaggregated"`
	Speed    int    `json:"speed,omitempty"`     // actual speed in Mbit/s
	Neighbor string `json:"neighbour,omitempty"` // LLDP neighbor: system name and port of the switch
	// State of the authentication by IEEE 802.1X; absent if no supplicant runs, or none is desired.
	Auth string `json:"auth,omitempty" enum:"authenticated,failed,pending"`
}

// States of the authentication of a link.
const (
	AuthSucceeded = "authenticated"
	AuthFailed    = "failed"
	AuthPending   = "pending"
)

// States of a link.
const (
	LinkUp           = "up"
	LinkDown         = "down"
	LinkStandby      = "standby"
	LinkUnaggregated = "unaggregated"
)

// Works reports whether an actual link carries traffic, or is ready to. It may be nil.
func (l *Link) Works() bool { return l != nil && (l.State == LinkUp || l.State == LinkStandby) }

// Topology describes the kind of a link and the links below it.
func (l *Link) Topology() string {
	text := strings.TrimSpace(l.Kind + " " + l.Mode)
	if l.VLAN != 0 {
		text += fmt.Sprint(" ", l.VLAN)
	}
	if len(l.Lower) > 0 {
		text += " on " + strings.Join(l.Lower, "+")
	}
	return text
}

// String describes a link in one line. It may be nil.
func (l *Link) String() string {
	if l == nil {
		return "none"
	}
	parts := []string{l.Topology()}
	add := func(applies bool, text ...any) {
		if applies {
			parts = append(parts, fmt.Sprint(text...))
		}
	}
	add(l.State != "", l.State)
	add(l.Auth != "", "802.1X ", l.Auth)
	add(l.Speed > 0, l.Speed, " Mbit/s")
	add(l.Neighbor != "", "connected to ", l.Neighbor)
	add(l.MTU > 0, "MTU ", l.MTU)
	add(l.MAC != "", "MAC ", l.MAC)
	add(l.DHCP, "DHCP")
	return strings.Join(slices.Concat(parts, l.Addresses, l.Routes), ", ")
}

// LinkStatus compares a link of a host's configuration with the host's last report.
type LinkStatus struct {
	Name        string   `json:"name"`                  // name in the kernel, or in the configuration if it has none
	Desired     *Link    `json:"desired,omitempty"`     // absent if the configuration does not name the link
	Actual      *Link    `json:"actual,omitempty"`      // absent if the host does not have the link
	Differences []string `json:"differences,omitempty"` // how the actual state falls short of the desired one
}

// MACOf returns the MAC address of the only NIC that a selector matches, or "".
func (i *Inventory) MACOf(m spec.Match) string {
	if nics := i.Select(m); len(nics) == 1 {
		return nics[0].MAC
	}
	return ""
}

// Select returns the NICs that a selector matches.
func (i *Inventory) Select(m spec.Match) []NIC {
	return slices.DeleteFunc(slices.Clone(i.NICs), func(nic NIC) bool {
		return !m.Selects(spec.Match{Name: nic.Name, Path: nic.Bus, Driver: nic.Driver, MAC: nic.MAC})
	})
}

// CompareLinks returns the links of a valid configuration, followed by the machine's other links. It returns none for a
// release that reports no links.
func (i *Inventory) CompareLinks(c *spec.Config) []LinkStatus {
	list := []LinkStatus{}
	others := slices.Clone(i.Links)
	if len(others) == 0 {
		return list
	}
	for _, desired := range i.desiredLinks(c) {
		s := LinkStatus{Name: desired.Name, Desired: &desired, Differences: []string{"missing"}}
		if n := slices.IndexFunc(others, func(l Link) bool { return l.Name == desired.Name }); n >= 0 {
			s.Actual = new(others[n])
			s.Differences = desired.differences(&others[n])
			others = slices.Delete(others, n, n+1)
		}
		list = append(list, s)
	}
	for _, actual := range others {
		list = append(list, LinkStatus{Name: actual.Name, Actual: &actual})
	}
	return list
}

func (i *Inventory) desiredLinks(c *spec.Config) (list []Link) {
	links := c.AllLinks()
	kernelName := func(l *spec.Link) string {
		if nics := i.Select(l.Match); l.Kind == spec.KindEthernet && len(nics) > 0 {
			return nics[0].Name
		}
		return l.Name
	}
	for _, l := range links {
		link := Link{
			Name: kernelName(l), Kind: l.Kind, Mode: l.Bond.Mode, VLAN: l.VLAN, MTU: l.MTU, DHCP: l.DHCP4 || l.DHCP6,
			MAC: l.MAC,
		}
		if l.Auth != nil {
			link.Auth = AuthSucceeded
		}
		for _, name := range l.Lower {
			link.Lower = append(link.Lower, kernelName(links.Named(name)))
		}
		slices.Sort(link.Lower)
		for _, address := range l.Prefixes() {
			link.Addresses = append(link.Addresses, address.String())
		}
		for _, r := range l.Routes {
			link.Routes = append(link.Routes, r.String())
		}
		list = append(list, link)
	}
	return list
}

func (l *Link) differences(actual *Link) (list []string) {
	add := func(applies bool, text ...any) {
		if applies {
			list = append(list, fmt.Sprint(text...))
		}
	}
	add(actual.State == LinkDown, "no carrier")
	add(actual.State == LinkUnaggregated, "not aggregated by LACP")
	add(l.Auth != "" && l.Auth != actual.Auth && actual.State != LinkDown, "not authenticated by 802.1X")
	add(l.Topology() != actual.Topology(), "not ", l.Topology())
	add(l.MTU != 0 && l.MTU != actual.MTU, "MTU is not ", l.MTU)
	add(l.MAC != "" && l.MAC != actual.MAC, "MAC address is not ", l.MAC)
	add(l.DHCP && len(actual.Addresses) <= len(l.Addresses), "no lease")
	for _, address := range l.Addresses {
		add(!slices.Contains(actual.Addresses, address) && !strings.HasPrefix(address, "fe80:"), "no address ", address)
	}
	for _, route := range l.Routes {
		add(!slices.Contains(actual.Routes, route), "no route ", route)
	}
	return list
}

// ByMAC returns the NICs that a valid configuration names, as entries of interfaces with their MTUs. With required,
// it omits optional NICs.
func (i *Inventory) ByMAC(c *spec.Config, required bool) (list []spec.Interface) {
	if c.Network == nil {
		return c.Interfaces
	}
	for _, l := range c.Links() {
		for _, nic := range i.Select(l.Match) {
			if l.Kind == spec.KindEthernet && !(required && l.Optional) {
				list = append(list, spec.Interface{MAC: nic.MAC, MTU: l.MTU})
			}
		}
	}
	return list
}

// ProvisioningURL returns a controller's API URL in the provisioning subnet, from which new machines may have no route
// to the management subnet. It returns "" if the two are the same. The configuration may be nil.
func ProvisioningURL(c *spec.Config) string {
	management, _ := c.RoleAddress(spec.RoleManagement)
	if address, found := c.RoleAddress(spec.RoleProvisioning); found && address != management {
		return "https://" + netip.AddrPortFrom(address, Port).String()
	}
	return ""
}
