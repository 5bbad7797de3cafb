package firewall

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/images"
)

const (
	guestTable = "bridge " + tableName
	guestPorts = `"` + spec.GuestPortPrefix + `*"`

	forged = "forged" // name of the chain for frames with a host's address, and comment of its counter
	routed = "routed" // prefix of the sets of the sources and destinations that a VM may forward
)

// filtersGuests reports whether VMs can share a link with this host. Only the explicit mode off exempts them.
func (p policy) filtersGuests() bool {
	c := p.config
	if c == nil || c.Firewall != nil && c.Firewall.Mode == spec.FirewallOff {
		return false
	}
	return c.OpenStack != nil && len(c.OpenStack.Physical) > 0
}

// guestProgram returns the table that filters the frames that VMs send to a bridge of this host, whichever host they
// address.
func (p policy) guestProgram() string {
	if !p.filtersGuests() {
		return ""
	}
	var t tableText
	t.denials("drop")
	t.block("chain "+forged, fmt.Sprintf("counter drop comment %q", forged))
	t.block("chain ports", p.guestPortLines()...)
	t.block("chain from_hosts", p.guestForwardingLines()...)

	guests := p.guestLinkLines()
	record := []string{"ether daddr & 1:0:0:0:0:0 != 0:0:0:0:0:0 accept"} // multicast
	for _, f := range families() {
		t.block("set "+routed+f.version, fmt.Sprintf("type ipv%s_addr . ipv%[1]s_addr", f.version),
			"size 65535; flags dynamic,timeout; timeout 10s")
		if hosts := f.set(p.members.Hosts); hosts != "" {
			record = append(record, fmt.Sprintf("%s %s update @%s%s { %s saddr . %[5]s daddr }",
				f.field("saddr"), hosts, routed, f.version, f.name))
			guests = append(guests, f.field("saddr")+" "+hosts+" goto from_hosts")
		}
	}
	t.block("chain guests", append(guests, p.guestDestinationLines()...)...)
	t.block("chain to_guests", record...)
	t.block("chain prerouting", "type filter hook prerouting priority -300", "iifname "+guestPorts+" goto guests")
	t.block("chain postrouting", "type filter hook postrouting priority 300", "oifname "+guestPorts+" goto to_guests")
	return t.named(guestTable)
}

// guestLinkLines returns the rules for the addresses in Ethernet, ARP and neighbor advertisements.
func (p policy) guestLinkLines() (lines []string) {
	if tunnel := p.config.OpenStack.Tunnel; tunnel != nil && p.tunnelSharesBridge() {
		// Without the kernel's datapath, the switch sends its own tunnels through the port of the VMs.
		address := netip.MustParsePrefix(tunnel.Address).Addr().String() // validated
		lines = append(lines, "meta protocol ip ip saddr "+address+" accept",
			"meta protocol arp arp saddr ip "+address+" accept")
	}
	// A second VLAN tag would hide the addresses from these rules, and a host ignores any number of tags with the ID 0.
	const tags = "{ 0x8100, 0x88a8 }"
	lines = append(lines, "@ll,96,16 "+tags+" @ll,128,16 "+tags+" goto "+forged)

	var advertised []string
	for _, host := range p.members.Hosts {
		if host.Addr().Is6() {
			advertised = append(advertised, fmt.Sprintf("0x%x", host.Addr().As16()))
		}
	}
	if targets := anonymousSet(advertised); targets != "" {
		lines = append(lines, "meta protocol ip6 icmpv6 type nd-neighbor-advert @th,64,128 "+targets+" goto "+forged)
	}
	if hosts := ipv4().set(p.members.Hosts); hosts != "" {
		lines = append(lines, "meta protocol arp arp saddr ip "+hosts+" goto "+forged)
	}
	if macs := anonymousSet(p.members.MACs); macs != "" {
		lines = append(lines, "ether saddr "+macs+" goto "+forged)
	}
	return lines
}

// guestForwardingLines returns the rules for packets from the address of a host. A VM that is the site's router
// forwards those. It may send only what it has just received, and nothing to a host, unless a rule trusts the source
// with all traffic.
func (p policy) guestForwardingLines() []string {
	lines := []string{"meta protocol ip6 icmpv6 type 133-137 goto " + forged} // neighbor discovery
	var trusted []string
	for _, r := range configured(p.section(), allow) {
		if r.port.Protocol == "" {
			trusted = append(trusted, r.from...)
		}
	}
	for _, f := range families() {
		if sources := f.set(p.resolve(trusted...)); sources != "" {
			lines = append(lines, f.field("saddr")+" "+sources+" accept")
		}
		if hosts := f.set(p.members.Hosts); hosts != "" {
			lines = append(lines, f.field("daddr")+" "+hosts+" goto "+forged,
				f.field("saddr")+" . "+f.name+" daddr @"+routed+f.version+" accept")
		}
	}
	return append(lines, "goto "+forged)
}

// guestDestinationLines returns the rules that select the packets to hosts.
func (p policy) guestDestinationLines() (lines []string) {
	var pool []netip.Prefix // it has only the ports of load balancers, which may have any number
	for _, address := range p.config.Kubernetes.Pool() {
		pool = append(pool, netip.PrefixFrom(address, address.BitLen()))
	}
	for _, f := range families() {
		if hosts := f.set(without(p.members.Hosts, pool)); hosts != "" {
			lines = append(lines, f.field("daddr")+" "+hosts+" goto ports")
		}
	}
	if macs := anonymousSet(p.members.MACs); macs != "" {
		lines = append(lines, "ether daddr "+macs+" meta protocol ip6 ip6 daddr fe80::/10 goto ports")
	}
	return lines
}

// section returns the section firewall, or an empty one.
func (p policy) section() *spec.Firewall { return cmp.Or(p.config.Firewall, &spec.Firewall{}) }

// tunnelSharesBridge reports whether the physical network of the tunnels is on a bridge of the host.
func (p policy) tunnelSharesBridge() bool {
	o := p.config.OpenStack
	link := p.config.AllLinks().Named(o.Physical[o.Tunnel.Physical])
	return link != nil && link.Kind == spec.KindBridge
}

// guestPortLines returns the rules for packets to hosts. The destination's own firewall decides on those that pass.
func (p policy) guestPortLines() (lines []string) {
	accept := func(port images.Port, from []string) {
		for _, f := range families() {
			if sources := f.set(p.resolve(from...)); sources != "" {
				lines = append(lines, f.field("saddr")+" "+sources+" "+p.matches(port)[0]+" accept")
			}
		}
	}
	for _, r := range configured(p.section(), allow) {
		accept(r.port, r.from)
	}
	accept(tcp(api.Port, verifyPort), []string{fromNAT}) // the router of hosts behind NAT may be a VM
	accept(udp(heartbeatPort, verifyPort), []string{fromNAT})
	// Replies may go to any port. A fragment without the flags does not count as one.
	lines = append(lines, "tcp flags & (syn | ack) != syn accept")
	for _, port := range onNetwork(slices.Concat(p.ports, p.members.Ports)) {
		verdict := " accept"
		if isReserved(port) {
			verdict = " goto " + denied
		}
		if port.From == images.FromStorage {
			accept(port, p.section().Storage)
		}
		if line := p.matches(port)[0] + verdict; !slices.Contains(lines, line) {
			lines = append(lines, line)
		}
	}
	return lines
}

// isReserved reports whether a port is closed for VMs, although they are in the hosts' subnets.
func isReserved(port images.Port) bool {
	switch port.From {
	case "", images.FromAny, images.FromManagement, images.FromProvisioning:
		return false
	case images.FromSubnets:
		return port.Number == heartbeatPort
	}
	return true
}
