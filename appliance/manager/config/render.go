package config

import (
	"fmt"
	"slices"
	"strings"

	"roost/appliance/spec"
)

// File is one generated file.
type File struct {
	Path string // relative to /
	Mode uint32
	Text string
}

// Render returns the files of a valid configuration. The zero configuration, used in discovery, enables DHCP on every
// wired interface.
func Render(c *spec.Config) []File {
	hostname := c.Hostname
	if hostname == "" {
		hostname = "roost"
	}
	files := []File{
		{"etc/hostname", 0o644, hostname + "\n"},
		{"etc/hosts", 0o644, hosts(hostname, c.Hosts)},
		// replaces the image's own
		{"etc/systemd/network/90-roost-default.network", 0o644, defaultNetwork(len(c.AllLinks()) == 0)},
		// the path that the image's sshd reads
		{"etc/ssh/authorized_keys.d/admin", 0o644, lines(c.AuthorizedKeys)},
	}
	files = append(files, renderLinks(c)...)
	for n, i := range c.Interfaces {
		if c.Network != nil {
			break
		}
		text := network(&i, c.SiteAddresses)
		if hasLost(c, i.Prefixes()) {
			text = fallbackInterface(i)
		}
		if i.Bridge != "" {
			files = append(files, File{linkFiles + i.Bridge + ".network", 0o644, text})
			text = bridgePort(&i)
		}
		files = append(files, File{fmt.Sprintf("etc/systemd/network/10-roost-%02d.network", n), 0o644, text})
	}
	if len(c.DNS)+len(c.SearchDomains) > 0 {
		var u unitText
		u.section("Resolve")
		u.set("DNS", strings.Join(c.DNS, " "))
		u.set("Domains", strings.Join(append(slices.Clip(c.SearchDomains), localDomain), " "))
		files = append(files, File{"etc/systemd/resolved.conf.d/roost.conf", 0o644, u.String()})
	}
	if len(c.NTP) > 0 {
		files = append(files,
			File{"etc/systemd/timesyncd.conf.d/roost.conf", 0o644, "[Time]\nNTP=" + strings.Join(c.NTP, " ") + "\n"})
	}
	return append(files, resources(&c.Resources)...)
}

// systemd-resolved sends a name below .local to a name server only if a routing domain matches it, and multicast DNS is
// off. A link with such a domain gets no other queries unless it is a default route. See systemd-resolved.service(8).
const (
	localDomain  = "~local"
	localRouting = "Domains=" + localDomain + "\nDNSDefaultRoute=yes\n"
)

// service is a system unit that reads generated files.
type service struct {
	unit, dir  string
	action     string // reload or restart
	interrupts string // functions that the action interrupts
}

// Networkd is the unit that configures the network.
const Networkd = "systemd-networkd.service"

func services() []service {
	return []service{
		{Networkd, "etc/systemd/network/", "reload", "connections over the interfaces that change, for some seconds"},
		{"systemd-resolved.service", "etc/systemd/resolved.conf.d/", "reload", "name lookups, for a moment"},
		{"systemd-timesyncd.service", "etc/systemd/timesyncd.conf.d/", "restart", "time synchronization, for a moment"},
	}
}

// optionalFiles returns the patterns of network files that not every configuration has. Matches that [Render] does not
// return are removed.
func optionalFiles() []string {
	return []string{
		"etc/systemd/network/10-roost-*.network", linkFiles + "*", "etc/systemd/resolved.conf.d/roost.conf",
		"etc/systemd/timesyncd.conf.d/roost.conf",
	}
}

func lines(list []string) string {
	if len(list) == 0 {
		return ""
	}
	return strings.Join(list, "\n") + "\n"
}

func hosts(hostname string, more []string) string {
	return "127.0.0.1 localhost\n127.0.1.1 " + hostname + "\n::1 localhost ip6-localhost ip6-loopback\n" + lines(more)
}

// defaultNetwork configures all remaining interfaces: with DHCP, or without addresses if the configuration lists
// interfaces.
func defaultNetwork(dhcp bool) string {
	if !dhcp {
		return "[Match]\nKind=!*\nType=ether\n\n[Network]\nLinkLocalAddressing=no\nLLDP=yes\n\n" +
			"[Link]\nRequiredForOnline=no\n"
	}
	return "[Match]\nKind=!*\nType=ether\n\n[Network]\nDHCP=yes\nLLDP=yes\n" + localRouting + "\n" + dhcpSection
}

// The boot firmware and the initrd use the MAC address as client ID; using the same one keeps the lease.
const dhcpSection = "[DHCPv4]\nClientIdentifier=mac\n"

// keepSiteAddress makes systemd-networkd keep foreign addresses with a limited lifetime, such as the site addresses
// that the control plane adds. On a DHCP interface it would also keep expired leases, so it is not set there and the
// control plane adds its addresses again.
const keepSiteAddress = "KeepConfiguration=dhcp\n"

// bridgePort returns the settings of an interface whose addresses are on its bridge.
func bridgePort(i *spec.Interface) string {
	return network(&spec.Interface{MAC: i.MAC, MTU: i.MTU}, nil) + "Bridge=" + i.Bridge + "\n"
}

// network returns the settings of an interface, or of its bridge.
func network(i *spec.Interface, siteAddresses []string) string {
	var b strings.Builder
	if i.Bridge != "" {
		fmt.Fprintf(&b, "[Match]\nName=%s\nKind=bridge\n\n", i.Bridge)
	} else {
		fmt.Fprintf(&b, "[Match]\nPermanentMACAddress=%s\n\n", strings.ToLower(i.MAC))
	}
	if i.MTU > 0 {
		fmt.Fprintf(&b, "[Link]\nMTUBytes=%d\n\n", i.MTU)
	}
	b.WriteString("[Network]\n")
	if i.Bridge == "" {
		b.WriteString("LLDP=yes\n")
	}
	if i.DHCP {
		b.WriteString("DHCP=yes\n" + localRouting)
	}
	var sections string // sections after [Network]
	for _, a := range i.Addresses {
		if i.Tentative {
			sections += fmt.Sprintf("\n[Address]\nAddress=%s\nDuplicateAddressDetection=both\n", a)
		} else {
			fmt.Fprintf(&b, "Address=%s\n", a)
		}
	}
	if i.GatewayOnLink() {
		sections += fmt.Sprintf("\n[Route]\nGateway=%s\nGatewayOnLink=yes\n", i.Gateway)
	} else if i.Gateway != "" {
		fmt.Fprintf(&b, "Gateway=%s\n", i.Gateway)
	}
	if !i.DHCP && i.HoldsSiteAddress(siteAddresses) {
		b.WriteString(keepSiteAddress)
	}
	b.WriteString(sections)
	if i.DHCP {
		b.WriteString("\n" + dhcpSection)
	}
	return b.String()
}
