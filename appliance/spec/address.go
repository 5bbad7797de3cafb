package spec

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
)

// validateSiteAddresses checks the virtual IPs of a site: at most one for IPv4 and one for IPv6.
func validateSiteAddresses(list []string) error {
	var have [2]string // IPv4, IPv6
	for _, text := range list {
		prefix, err := netip.ParsePrefix(text)
		if err != nil {
			return fmt.Errorf(
				"cannot use %q as site address (addresses): want an address with prefix length, for example 10.77.0.100/24", text)
		}
		address := prefix.Addr()
		family := 0
		if !address.Is4() {
			family = 1
		}
		switch {
		case !address.IsGlobalUnicast() || address.Is4In6():
			err = errors.New("it is not a global unicast address")
		case prefix.IsSingleIP():
			err = errors.New("want the prefix length of the controllers' subnet")
		case !isHostAddress(prefix):
			err = fmt.Errorf("it is the network or broadcast address of %s", prefix.Masked())
		case have[family] != "":
			err = fmt.Errorf("%s is already set; want at most one IPv4 and one IPv6 address", have[family])
		}
		if err != nil {
			return fmt.Errorf("cannot use %s as site address (addresses): %w", text, err)
		}
		have[family] = text
	}
	return nil
}

// isHostAddress reports whether an address can be assigned to a host. The first address of a subnet and, in IPv4, the
// last cannot (RFC 4291 section 2.6.1, RFC 922), unless the subnet has only two (RFC 3021, RFC 6164).
func isHostAddress(prefix netip.Prefix) bool {
	address := prefix.Addr()
	if prefix.Bits() >= address.BitLen()-1 {
		return true
	}
	last := address.Is4() && !prefix.Contains(address.Next())
	return address != prefix.Masked().Addr() && !last
}

// CheckSiteAddressesUnused returns an error if a valid configuration uses a site address as its own address or
// gateway, or includes one in its DHCP range.
func (c *Config) CheckSiteAddressesUnused(siteAddresses []string) error {
	return c.CheckVirtualIPsUnused(&SiteConfig{Addresses: siteAddresses})
}

// CheckVirtualIPsUnused is like CheckSiteAddressesUnused, and includes the addresses of service groups and load
// balancers.
func (c *Config) CheckVirtualIPsUnused(site *SiteConfig) error {
	c = c.Flat()
	for _, text := range site.VirtualIPs() {
		prefix, err := netip.ParsePrefix(text)
		if err != nil {
			continue // reported by the site's validation
		}
		address := prefix.Addr()
		taken := ""
		if c.Has(address.String()) {
			taken = "host " + c.Hostname + " uses it"
		}
		for _, i := range c.Interfaces {
			if gateway, err := netip.ParseAddr(i.Gateway); err == nil && gateway == address {
				taken = "it is the gateway of host " + c.Hostname
			}
		}
		if c.PXE == "dhcp" {
			first, last, err := c.DHCPRange()
			if err == nil && first.Compare(address) <= 0 && address.Compare(last) <= 0 {
				taken = fmt.Sprintf("host %s has the DHCP range %s", c.Hostname, strings.TrimSpace(c.Range))
			}
		}
		if taken != "" {
			return fmt.Errorf("cannot use %s as %s: %s; choose an unused address", address, site.RoleOf(text), taken)
		}
	}
	return c.checkPoolUnused(site)
}

// HoldsSiteAddress reports whether a static address of the interface is in the subnet of a site address. Addresses
// from DHCP are not known in advance.
func (i *Interface) HoldsSiteAddress(siteAddresses []string) bool {
	for _, site := range siteAddresses {
		network := netip.MustParsePrefix(site)
		for _, own := range i.Addresses {
			if network.Contains(netip.MustParsePrefix(own).Addr()) {
				return true
			}
		}
	}
	return false
}
