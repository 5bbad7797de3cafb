package config

import (
	"cmp"
	"fmt"
	"path/filepath"
	"reflect"
	"slices"
	"strings"

	"roost/appliance/spec"
)

// linkFiles begins the paths of the files for a network section. They continue with the link's name.
const linkFiles = "etc/systemd/network/20-roost-"

// unitText builds a file in the syntax of systemd.
type unitText struct{ strings.Builder }

func (u *unitText) section(name string) {
	if u.Len() > 0 {
		u.WriteByte('\n')
	}
	fmt.Fprintf(u, "[%s]\n", name)
}

// set writes a setting, unless the value is zero.
func (u *unitText) set(key string, value any) {
	if v := reflect.ValueOf(value); !v.IsZero() {
		fmt.Fprintf(u, "%s=%v\n", key, reflect.Indirect(v))
	}
}

// renderLinks returns the files of systemd-networkd for a network section, and the definitions of all virtual links.
func renderLinks(c *spec.Config) (files []File) {
	links := c.AllLinks()
	for _, l := range links {
		if l.Kind != spec.KindEthernet && (l.Peer == "" || l.Name < l.Peer) { // one file defines both ends of a veth
			files = append(files, File{linkFiles + l.Name + ".netdev", 0o644, netdev(l, links)})
		}
		if c.Network == nil {
			continue
		}
		text := linkNetwork(l, links, c.SiteAddresses)
		if hasLost(c, l.Prefixes()) {
			text = fallbackLink(*l, links)
		}
		files = append(files, File{linkFiles + l.Name + ".network", 0o644, text})
	}
	return files
}

// netdev returns the definition of a virtual link. A link is created again whenever this text changes.
func netdev(l *spec.Link, links spec.Links) string {
	var u unitText
	u.section("NetDev")
	u.set("Name", l.Name)
	u.set("Kind", l.Kind)
	u.set("MTUBytes", l.MTU)
	u.set("MACAddress", l.MAC)
	switch b := l.Bond; l.Kind {
	case spec.KindVLAN:
		parent := links.Named(l.Lower[0])
		selector := []string{parent.Name, parent.Match.Name, parent.Match.Path, parent.Match.Driver, parent.Match.MAC}
		u.set("Description", "on "+strings.Join(slices.Compact(strings.Fields(strings.Join(selector, " "))), " "))
		u.section("VLAN")
		u.set("Id", l.VLAN)
	case spec.KindVeth:
		u.section("Peer")
		u.set("Name", l.Peer)
		u.set("MACAddress", links.Named(l.Peer).MAC)
	case spec.KindBridge:
		u.section("Bridge")
		u.set("STP", &l.Bridge.STP)
		u.set("ForwardDelaySec", l.Bridge.ForwardDelay)
	case spec.KindBond:
		u.set("Description", b.Primary) // networkd never unsets the primary member
		u.section("Bond")
		u.set("Mode", b.Mode)
		fmt.Fprintf(&u, "MIIMonitorSec=%dms\nUpDelaySec=%dms\nDownDelaySec=%dms\n",
			cmp.Or(b.MonitorInterval, 100), b.UpDelay, b.DownDelay)
		u.set("GratuitousARP", b.GratuitousARP)
		switch b.Mode {
		case spec.LACP:
			u.set("LACPTransmitRate", b.LACPRate)
			u.set("TransmitHashPolicy", b.HashPolicy)
			u.set("MinLinks", b.MinLinks)
		case "balance-xor", "balance-tlb", "balance-alb":
			u.set("TransmitHashPolicy", b.HashPolicy)
		}
	}
	return u.String()
}

// linkNetwork returns the settings of a link.
func linkNetwork(l *spec.Link, links spec.Links, siteAddresses []string) string {
	var u unitText
	u.match(l)
	u.section("Link")
	u.set("MTUBytes", l.MTU)
	u.section("Network")
	u.set("LLDP", new(l.Kind == spec.KindEthernet))
	switch master := links.Named(l.Master); {
	case master == nil:
	case master.Kind == spec.KindBond:
		u.set("Bond", master.Name)
		u.set("PrimarySlave", master.Bond.Primary == l.Name)
	default:
		u.set("Bridge", master.Name)
	}
	for _, upper := range links {
		if upper.Kind == spec.KindVLAN && upper.Lower[0] == l.Name {
			u.set("VLAN", upper.Name)
		}
	}
	// A bridge without ports never has a carrier.
	u.set("ConfigureWithoutCarrier", l.IgnoresCarrier() || l.Kind == spec.KindBridge && len(l.Lower) == 0)
	if !l.DHCP4 && !l.DHCP6 && (&spec.Interface{Addresses: l.Addresses}).HoldsSiteAddress(siteAddresses) {
		u.WriteString(keepSiteAddress)
	}
	u.ip(l)
	return u.String()
}

func (u *unitText) match(l *spec.Link) {
	u.section("Match")
	if l.Kind != spec.KindEthernet {
		u.set("Name", l.Name)
		u.set("Kind", l.Kind)
		return
	}
	u.set("Name", l.Match.Name)
	u.set("Driver", l.Match.Driver)
	u.set("PermanentMACAddress", canonicalMAC(l.Match.MAC))
	if l.Match.Path != "" {
		u.set("Path", "pci-"+l.Match.PCI())
	}
	u.set("Type", "ether")
	if strings.ContainsAny(l.Match.Name+l.Match.Driver, "*?") { // otherwise it may be the veth of a container
		u.set("Kind", "!*")
		u.set("Property", "INTERFACE="+cmp.Or(l.Match.Name, "*")) // Name also matches alternative names
	}
	if l.Match.Driver != "" || strings.ContainsAny(l.Match.Name, "*?") {
		// The inventory omits virtual functions and their representors; see systemd.net-naming-scheme(7).
		u.set("Property", "!ID_NET_NAME_PATH=*[0-9][vr][0-9]* ID_NET_NAME_PATH=*pf[0-9]*[vs]f[0-9]*")
	}
}

// ip completes the section [Network], and adds those for routes and DHCP.
func (u *unitText) ip(s *spec.Link) {
	switch ipv4, ipv6 := slices.Contains(s.LinkLocal, "ipv4"), s.HasLinkLocalIPv6(); {
	case ipv4 && ipv6:
		u.set("LinkLocalAddressing", "yes")
	case ipv4:
		u.set("LinkLocalAddressing", "ipv4")
	case !ipv6:
		u.set("LinkLocalAddressing", "no")
	}
	advertised := s.HasLinkLocalIPv6() && *cmp.Or(s.AcceptRA, new(s.DHCP4 || s.DHCP6 || s.Autoconfigures))
	if !s.Autoconfigures { // netplan leaves it to networkd
		u.set("IPv6AcceptRA", &advertised)
	}
	switch {
	case s.DHCP4 && s.DHCP6:
		u.set("DHCP", "yes")
	case s.DHCP4:
		u.set("DHCP", "ipv4")
	case s.DHCP6:
		u.set("DHCP", "ipv6")
	}
	for _, address := range s.Addresses {
		u.set("Address", address)
	}
	u.set("DNS", strings.Join(s.Nameservers.Addresses, " "))
	u.set("Domains", strings.Join(s.Nameservers.Search, " "))
	if s.DHCP4 || s.DHCP6 || advertised || len(s.Nameservers.Addresses) > 0 {
		u.WriteString(localRouting)
	}
	for _, r := range s.Routes {
		u.section("Route")
		u.set("Destination", r.Destination().String())
		u.set("Gateway", r.Via)
		u.set("GatewayOnLink", r.OnLink && r.Via != "")
		u.set("Metric", r.Metric)
		u.set("MTUBytes", r.MTU)
		u.set("TCPAdvertisedMaximumSegmentSize", r.AdvertisedMSS)
	}
	u.leases(&s.LinkSettings)
}

// leases adds the sections for DHCP and router advertisements.
func (u *unitText) leases(s *spec.LinkSettings) {
	servers := func(o spec.DHCPOverrides) {
		u.set("UseDNS", o.UseDNS)
		u.set("UseNTP", o.UseNTP)
		u.set("UseDomains", strings.ToLower(o.UseDomains))
	}
	if s.DHCP4 || s.DHCP6 {
		u.WriteString("\n" + dhcpSection)
	}
	if o := withoutNetworkdDefaults(s.DHCP4Overrides); o != (spec.DHCPOverrides{}) {
		u.section("DHCPv4")
		u.set("RouteMetric", o.RouteMetric)
		u.set("UseRoutes", o.UseRoutes)
		u.set("UseMTU", o.UseMTU)
		servers(o)
	}
	if o := s.DHCP6Overrides; o.UseDNS != nil || o.UseNTP != nil || o.UseDomains != "" {
		u.section("DHCPv6")
		servers(o)
	}
	if metric := withoutNetworkdDefaults(s.DHCP6Overrides).RouteMetric; metric != 0 {
		u.section("IPv6AcceptRA")
		u.set("RouteMetric", metric)
	}
}

// withoutNetworkdDefaults omits the values that systemd-networkd has anyway. Only without a metric does it rank the
// routers that advertise themselves by their preference: 512, 1024 and 2048.
func withoutNetworkdDefaults(o spec.DHCPOverrides) spec.DHCPOverrides {
	if o.RouteMetric == spec.NetworkdMetric {
		o.RouteMetric = 0
	}
	if o.UseMTU != nil && !*o.UseMTU {
		o.UseMTU = nil
	}
	return o
}

// StaleLinks returns the virtual links that are defined below root, and that c defines differently or not at all.
// systemd-networkd deletes no link, and cannot change all properties of one.
func StaleLinks(root string, c *spec.Config) (names []string) {
	prefix := filepath.Join(root, linkFiles)
	wanted := renderLinks(c)
	found, _ := filepath.Glob(prefix + "*.netdev") // fails only for a malformed pattern
	for _, path := range found {
		current := func(f File) bool { return filepath.Join(root, f.Path) == path && isWritten(path, f) }
		if !slices.ContainsFunc(wanted, current) {
			names = append(names, strings.TrimSuffix(strings.TrimPrefix(path, prefix), ".netdev"))
		}
	}
	return names
}
