package firewall

import (
	"fmt"
	"net/netip"
	"slices"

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

	// A VM that is the site's router forwards the packets of hosts. It may send only those that it has received.
	fromHosts := []string{"meta protocol ip6 icmpv6 type 133-137 goto " + forged} // neighbor discovery
	guests := p.guestLinkLines()
	var record []string
	for _, f := range families() {
		hosts := f.set(p.members.Hosts)
		if hosts == "" {
			continue
		}
		set, pair := routed+f.version, f.field("saddr")+" . "+f.name+" daddr"
		t.block("set "+set, fmt.Sprintf("type ipv%s_addr . ipv%[1]s_addr", f.version),
			"size 65535; flags dynamic,timeout; timeout 10s")
		record = append(record,
			fmt.Sprintf("%s %s update @%s { %s saddr . %[4]s daddr }", f.field("saddr"), hosts, set, f.name))
		fromHosts = append(fromHosts, f.field("daddr")+" "+hosts+" goto "+forged, pair+" @"+set+" accept")
		guests = append(guests, f.field("saddr")+" "+hosts+" goto from_hosts", f.field("daddr")+" "+hosts+" goto ports")
	}
	t.block("chain from_hosts", append(fromHosts, "goto "+forged)...)
	t.block("chain guests", guests...)
	t.block("chain to_guests", append([]string{"ether daddr & 1:0:0:0:0:0 != 0:0:0:0:0:0 accept"}, record...)...)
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
		lines = append(lines, "ether saddr "+macs+" goto "+forged,
			"ether daddr "+macs+" meta protocol ip6 ip6 daddr fe80::/10 goto ports")
	}
	return lines
}

// tunnelSharesBridge reports whether the physical network of the tunnels is on a bridge of the host.
func (p policy) tunnelSharesBridge() bool {
	o := p.config.OpenStack
	link := p.config.AllLinks().Named(o.Physical[o.Tunnel.Physical])
	return link != nil && link.Kind == spec.KindBridge
}

// guestPortLines returns the rules for packets to hosts. The destination's own firewall decides on those that pass.
func (p policy) guestPortLines() (lines []string) {
	section := p.config.Firewall
	if section == nil {
		section = &spec.Firewall{}
	}
	accept := func(port images.Port, from []string) {
		for _, f := range families() {
			if sources := f.set(p.resolve(from...)); sources != "" {
				lines = append(lines, f.field("saddr")+" "+sources+" "+p.matches(port)[0]+" accept")
			}
		}
	}
	for _, r := range configured(section, allow) {
		accept(r.port, r.from)
	}
	// Replies may go to any port. A fragment without the flags does not count as one.
	lines = append(lines, "tcp flags & (syn | ack) != syn accept")
	for _, port := range onNetwork(slices.Concat(p.ports, p.members.Ports)) {
		verdict := " accept"
		if isReserved(port) {
			verdict = " goto " + denied
		}
		if port.From == images.FromStorage {
			accept(port, section.Storage)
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
