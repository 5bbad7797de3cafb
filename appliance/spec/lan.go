package spec

import (
	"cmp"
	"maps"
	"slices"
)

// The network of VMs that a new site with OpenStack has.
const (
	LAN       = "lan"    // its name, and that of its physical network
	LANBridge = "br-lan" // the bridge through which a host shares its link with it
)

// ExternalDHCP is the value of [CloudNetwork].DHCP for a network without a subnet.
const ExternalDHCP = "external"

// GuestPortPrefix begins the name of the port through which a bridge of the host reaches a physical network of VMs.
const GuestPortPrefix = "vmb-"

// GuestMACPrefix begins the MAC addresses of VMs. It is not OpenStack's default, because hosts may be VMs of another
// cloud.
const GuestMACPrefix = "fa:16:52"

// NewOpenStack returns the settings of a new site, whose VMs are on the LAN of its hosts.
func NewOpenStack() *OpenStack {
	return &OpenStack{
		Physical: map[string]string{LAN: LANBridge},
		Networks: map[string]CloudNetwork{LAN: {Physical: LAN, DHCP: ExternalDHCP}},
	}
}

// HasExternalDHCP reports whether any network has no subnet. o may be nil.
func (o *OpenStack) HasExternalDHCP() bool {
	return o != nil && slices.ContainsFunc(slices.Collect(maps.Values(o.Networks)),
		func(n CloudNetwork) bool { return n.DHCP == ExternalDHCP })
}

// NeedsLANBridge reports whether the physical network [LAN] is on [LANBridge], and the host has no such link.
func (c *Config) NeedsLANBridge() bool {
	return c.OpenStack != nil && c.OpenStack.Physical[LAN] == LANBridge && c.AllLinks().Named(LANBridge) == nil
}

// BridgeLAN adds [LANBridge] to the valid configuration of a new host, if OpenStack needs it. It goes on the link with
// the host's main address. nics are the interfaces of a host that has no links yet, the main one first. macOf returns
// the MAC address of a NIC, or "" if it is unknown.
func (c *Config) BridgeLAN(nics []Interface, macOf func(Match) string) {
	if !c.NeedsLANBridge() {
		return
	}
	if c.Network == nil {
		if len(c.Interfaces) > 0 {
			nics = c.Interfaces
		}
		c.Interfaces = slices.Clone(nics)
		if len(nics) > 0 {
			c.Interfaces[0].Bridge = LANBridge
		}
		return
	}
	switch link := c.mainLink(); {
	case link == nil:
	case link.Kind == KindBridge:
		o := *c.OpenStack
		o.Physical = maps.Clone(o.Physical)
		c.OpenStack = &o
		o.Physical[LAN] = link.Name
	case link.Kind == KindEthernet:
		c.Network = c.Network.withBridge(link.Name, macOf(link.Match))
	case link.Kind == KindBond:
		c.Network = c.Network.withBridge(link.Name, link.MAC)
	}
}

// mainLink returns the untagged link that carries the host's main address, or nil.
func (c *Config) mainLink() *Link {
	links := c.Network.defined()
	name := c.Network.Subnets[c.Network.SubnetOf(RoleManagement)].Link
	for _, i := range c.flatInterfaces() {
		if link := links.Named(i.Name); link != nil && links.HasNIC(link) {
			name = cmp.Or(name, i.Name)
		}
	}
	link := links.Named(name)
	for link != nil && link.Kind == KindVLAN {
		link = links.Named(link.Lower[0])
	}
	if link != nil && link.Master != "" {
		return links.Named(link.Master)
	}
	return link
}

// withBridge returns the section with a NIC or bond in [LANBridge], which takes over its addresses, VLANs and subnets.
// A VLAN that stayed on the port would take the frames of VMs in that VLAN.
func (n *Network) withBridge(port, mac string) *Network {
	out := *n
	out.Ethernets = maps.Clone(n.Ethernets)
	out.Bonds = maps.Clone(n.Bonds)
	out.VLANs = maps.Clone(n.VLANs)
	out.Subnets = maps.Clone(n.Subnets)
	bridge := Bridge{Interfaces: []string{port}}
	move := func(s *LinkSettings) {
		bridge.LinkSettings = *s
		*s = LinkSettings{MTU: s.MTU, MAC: s.MAC, Optional: s.Optional}
		bridge.MAC = mac
	}
	if nic, found := n.Ethernets[port]; found {
		move(&nic.LinkSettings)
		out.Ethernets[port] = nic
	} else {
		bond := n.Bonds[port]
		move(&bond.LinkSettings)
		out.Bonds[port] = bond
	}
	out.Bridges = map[string]Bridge{LANBridge: bridge}
	maps.Copy(out.Bridges, n.Bridges)
	for name, v := range n.VLANs {
		if v.Link == port {
			v.Link = LANBridge
			out.VLANs[name] = v
		}
	}
	for name, s := range n.Subnets {
		if s.Link == port {
			s.Link = LANBridge
			out.Subnets[name] = s
		}
	}
	return &out
}
