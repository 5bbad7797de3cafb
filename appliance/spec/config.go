package spec

import (
	"cmp"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
)

// Config is the configuration of one host: the site's settings, the host's overrides, and its own network settings.
//
// It contains everything that `roostd render` needs to write /etc without the network or the store.
type Config struct {
	// Schema is the version of this format. The site sets it.
	Schema int `json:"schema" required:"false" example:"1"`
	// Revision is set by the site. A file with an outdated revision is refused; one without a revision is accepted.
	Revision int64 `json:"revision,omitempty" example:"42"`
	// Hostname is the name of the host: one DNS label of a-z, 0-9 and inner hyphens. It cannot be changed.
	Hostname string `json:"hostname" required:"false" example:"controller-0"`
	// Interfaces are the network interfaces to configure. They apply only without network. If there are none,
	// every wired interface uses DHCP. The host rolls a change back after a minute unless it reaches the site.
	Interfaces []Interface `json:"interfaces,omitempty"`
	// SubnetAddresses are the host's addresses in network.subnets, by subnet. The site assigns the omitted ones.
	SubnetAddresses map[string]string `json:"subnetAddresses,omitempty" example:"{main: 10.77.0.12}"`
	// Provisioning is the MAC address of the interface on which a controller serves network boot.
	Provisioning string `json:"provisioning,omitempty" example:"52:54:00:12:34:56"`
	// PXE selects how a controller serves network boot: as the DHCP server (dhcp), or beside an existing one (proxy).
	PXE string `json:"pxe,omitempty" enum:"dhcp,proxy,off" default:"off"`
	// Range is the pool of IPv4 or IPv6 addresses, as FIRST-LAST, that a controller leases if pxe is dhcp.
	Range string `json:"range,omitempty" example:"10.77.0.100-10.77.0.199"`
	// Vote makes a worker or storage host the witness of a site with two controllers.
	Vote bool `json:"vote,omitempty"`
	// Devices gives PCI devices to pods, VMs or the switch.
	Devices Devices `json:"devices,omitzero" title:"Devices"`

	Shared

	// SiteAddresses are a copy of the site's addresses, on controllers only. Change them in the site configuration.
	SiteAddresses []string `json:"siteAddresses,omitempty" title:"Site addresses" readOnly:"true"`

	// LostAddress is a static address that the router has given away. A host sets it, and its link then also uses DHCP.
	LostAddress string `json:"-"`

	unknown unknownSettings
	Partial `json:"-"`
}

// Interface is the desired state of one network interface.
type Interface struct {
	// MAC is the permanent MAC address of the interface.
	MAC string `json:"mac" example:"52:54:00:12:34:56"`
	// DHCP requests an address by DHCP.
	DHCP bool `json:"dhcp,omitempty"`
	// Addresses are static addresses with prefix length.
	Addresses []string `json:"addresses,omitempty" example:"[10.77.0.2/24]"`
	// Gateway is the address of the default router.
	Gateway string `json:"gateway,omitempty" example:"10.77.0.1"`
	// MTU is the maximum transmission unit in bytes; IPv6 needs at least 1280. If unset, the NIC keeps its own.
	MTU int `json:"mtu,omitempty" minimum:"576" maximum:"65535" example:"9000"`
	// Kept allows the static addresses to be inside a controller's DHCP range, and reserves them for this interface.
	Kept bool `json:"kept,omitempty"`
	// Bridge makes the NIC the port of a bridge of this name, which has its MAC address and all its settings. VMs share
	// the NIC if openstack.physical names the bridge.
	Bridge string `json:"bridge,omitempty" example:"br-lan"`

	// Tentative enables duplicate address detection. A host sets it on the substitute for a missing NIC.
	Tentative bool `json:"-"`
	// Name replaces MAC in the result of [Config.Flat].
	Name string `json:"-"`
}

// Validate checks that a configuration can be applied. The CLI calls it before sending, the site before storing, and
// the host before applying. It must accept everything that released versions have stored; stricter rules belong in
// [Config.Problems].
func (c *Config) Validate() error {
	err := cmp.Or(CheckName(c.Hostname), c.validateNetworkDefaults(), c.Firewall.validate(), c.validateEncryption())
	if err != nil {
		return err
	}
	if c.Network != nil || len(c.SubnetAddresses) > 0 {
		return c.validateNetwork()
	}
	if err := c.validateInterfaces(); err != nil {
		return err
	}
	if err := c.ValidateProvisioning(); err != nil {
		return err
	}
	if err := validateSiteAddresses(c.SiteAddresses); err != nil {
		return err
	}
	if err := c.CheckVirtualIPsUnused(c.Site()); err != nil {
		return err
	}
	if err := c.Components.Validate(c.Interfaces); err != nil {
		return err
	}
	if err := cmp.Or(c.validateSystem(), c.validateAddons(), c.Devices.Validate()); err != nil {
		return err
	}
	if err := c.Resources.Validate(); err != nil {
		return err
	}
	return cmp.Or(c.validateHypervisor(), c.validateLines())
}

// validateNetwork checks a configuration with a network section.
func (c *Config) validateNetwork() error {
	if err := cmp.Or(c.Network.Validate(), c.validateSubnetAddresses(), c.validateInterfaces()); err != nil {
		return err
	}
	if !slices.Contains([]string{"", "dhcp", "proxy", "off"}, c.PXE) { // Flat may replace it
		return c.ValidateProvisioning()
	}
	name := c.Network.SubnetOf(RoleCluster)
	if c.Kubernetes != nil && name != "" && c.Network.Subnets[name].Prefix().Addr().Is6() {
		return fieldError("network.subnets."+name, "Kubernetes needs IPv4; give the role cluster to an IPv4 subnet")
	}
	flat := c.Flat()
	from, to, _ := flat.DHCPRange()
	for name, s := range c.Network.AllSubnets() {
		if first, last, _ := s.span(s.Pool); flat.PXE == "dhcp" && !last.Less(from) && !to.Less(first) {
			return fieldError("network.subnets."+name+".pool", "it overlaps the DHCP range %s; choose another",
				flat.Range)
		}
	}
	return flat.Validate()
}

// validateInterfaces also rejects duplicate interfaces and addresses.
func (c *Config) validateInterfaces() error {
	listed := map[string]bool{}
	taken := map[netip.Addr]string{}
	for _, i := range c.Interfaces {
		if err := i.validate(); err != nil {
			return err
		}
		mac := strings.ToLower(i.ID())
		if listed[mac] {
			return fmt.Errorf("cannot use interface %s twice: put all its addresses into one entry of interfaces", i.MAC)
		}
		if listed["bridge "+i.Bridge] && i.Bridge != "" {
			return fmt.Errorf("cannot use bridge %s for two interfaces: they could form a loop; use a bond in network", i.Bridge)
		}
		listed[mac] = true
		listed["bridge "+i.Bridge] = true
		for _, a := range i.Addresses {
			address := netip.MustParsePrefix(a).Addr() // validated above
			if other, ok := taken[address]; ok {
				return fmt.Errorf("cannot use address %s twice: interfaces %s and %s; change one of them",
					address, other, i.ID())
			}
			taken[address] = i.ID()
		}
	}
	return nil
}

// Has reports whether host is a static address in a valid configuration. It returns false for a host name.
func (c *Config) Has(host string) bool {
	address, err := netip.ParseAddr(host)
	return err == nil && slices.ContainsFunc(c.Flat().Interfaces, func(i Interface) bool {
		return slices.ContainsFunc(i.Addresses, func(a string) bool {
			return netip.MustParsePrefix(a).Addr() == address
		})
	})
}

func (i *Interface) validate() error {
	if _, err := net.ParseMAC(i.MAC); err != nil && i.Name == "" {
		return fmt.Errorf("cannot use interface %q: want its MAC address", i.MAC)
	}
	for _, a := range i.Addresses {
		if _, err := netip.ParsePrefix(a); err != nil {
			return fmt.Errorf("cannot use address %q of interface %s: want one with prefix length, for example 10.77.0.2/24", a, i.MAC)
		}
	}
	if i.Gateway != "" && !isAddress(i.Gateway) {
		return fmt.Errorf("cannot use gateway %q of interface %s: want an address", i.Gateway, i.MAC)
	}
	if i.Bridge != "" && (!linkName.MatchString(i.Bridge) || reservedLink.MatchString(i.Bridge)) {
		return fmt.Errorf("cannot use bridge %q of interface %s: want a name such as %s", i.Bridge, i.MAC, LANBridge)
	}
	if i.MTU < 0 || i.MTU > 65535 || i.MTU > 0 && i.MTU < 576 {
		return fmt.Errorf("cannot use MTU %d of interface %s: want 576 to 65535", i.MTU, i.MAC)
	}
	return nil
}

// isAddress rejects zones, which may contain any character, including a newline.
func isAddress(text string) bool {
	address, err := netip.ParseAddr(text)
	return err == nil && address.Zone() == ""
}

// validateLines checks the values that are written to files as lines.
func (c *Config) validateLines() error {
	for _, server := range c.DNS {
		if !isAddress(server) {
			return fmt.Errorf("cannot use name server %q (dns): want its address", server)
		}
	}
	for _, server := range c.NTP {
		if server == "" || strings.ContainsAny(server, notInLine+" \t") {
			return fmt.Errorf("cannot use time server %q (ntp): want its name or address", server)
		}
	}
	for _, line := range c.Hosts {
		if words := strings.Fields(line); len(words) < 2 || !isAddress(words[0]) ||
			strings.ContainsAny(line, notInLine) {
			return fmt.Errorf("cannot use %q (hosts): want an address and names, for example 10.77.0.9 registry.example", line)
		}
	}
	for _, key := range c.AuthorizedKeys {
		if !isPublicKey(key) {
			return fmt.Errorf("cannot use SSH key %q (authorizedKeys): want the text of one public key, as in id_ed25519.pub, without options", key)
		}
	}
	return checkDomains("searchDomains", c.SearchDomains)
}

// isPublicKey rejects options before the key, which could run a program, and additional lines.
func isPublicKey(key string) bool {
	kind, _, ok := strings.Cut(key, " ")
	known := strings.HasPrefix(kind, "ssh-") || strings.HasPrefix(kind, "ecdsa-") || strings.HasPrefix(kind, "sk-")
	return ok && known && !strings.ContainsAny(key, "\n\r\x00")
}

const notInLine = "\n\r\x00#=[]\\"
