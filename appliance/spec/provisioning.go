package spec

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
)

// DHCPRange parses the range of IPv4 or IPv6 addresses that a controller leases, FIRST-LAST.
func (c *Config) DHCPRange() (first, last netip.Addr, err error) {
	from, to, _ := strings.Cut(c.Range, "-")
	first, firstErr := netip.ParseAddr(strings.TrimSpace(from))
	last, lastErr := netip.ParseAddr(strings.TrimSpace(to))
	if firstErr != nil || lastErr != nil || first.Is4() != last.Is4() || last.Less(first) {
		return first, last, fmt.Errorf(
			"cannot use DHCP range %q: want FIRST-LAST, for example 10.77.0.100-10.77.0.199", c.Range)
	}
	if first.Is6() && (!first.IsGlobalUnicast() || first.Is4In6() || first.Zone() != "" ||
		!netip.PrefixFrom(first, 112).Contains(last)) {
		return first, last, fmt.Errorf("cannot use DHCP range %q: want global or unique local addresses that differ "+
			"only in the last group, for example fd00:77::1000-fd00:77::1fff", c.Range)
	}
	return first, last, nil
}

// ValidateProvisioning checks a controller's network boot settings. Valid settings can be served as soon as the
// interface exists.
func (c *Config) ValidateProvisioning() error {
	switch {
	case !slices.Contains([]string{"", "dhcp", "proxy", "off"}, c.PXE):
		return fmt.Errorf("cannot use network boot mode %q (pxe): want dhcp, proxy or off", c.PXE)
	case c.PXE == "" || c.PXE == "off":
		return nil
	case c.Provisioning == "":
		return fmt.Errorf("cannot use network boot mode %s (pxe): provisioning names no interface", c.PXE)
	}
	mac, err := net.ParseMAC(c.Provisioning)
	named := slices.ContainsFunc(c.Interfaces, func(i Interface) bool { return i.Name == c.Provisioning })
	if !named && (err != nil || !strings.EqualFold(mac.String(), c.Provisioning)) {
		return fmt.Errorf("cannot serve network boot on %q (provisioning): want the MAC address of an interface, such as 52:54:00:12:34:56", c.Provisioning)
	}
	if len(c.Interfaces) > 0 && !slices.ContainsFunc(c.Interfaces, func(i Interface) bool {
		return strings.EqualFold(i.ID(), c.Provisioning)
	}) {
		return fmt.Errorf("cannot serve network boot on %s (provisioning): it is not among interfaces", c.Provisioning)
	}
	if c.PXE == "proxy" {
		return nil
	}
	first, last, err := c.DHCPRange()
	if err != nil {
		return err
	}
	for _, i := range c.Interfaces {
		for _, a := range append(slices.Clone(i.Addresses), i.Gateway) {
			address, _, _ := strings.Cut(a, "/")
			taken, err := netip.ParseAddr(address)
			kept := i.Kept && a != i.Gateway
			if err == nil && !kept && first.Compare(taken) <= 0 && taken.Compare(last) <= 0 {
				return fmt.Errorf("cannot use DHCP range %s: it includes %q, which is in use; change one of them",
					c.Range, taken)
			}
		}
		if !strings.EqualFold(i.ID(), c.Provisioning) || len(i.Addresses) == 0 {
			continue
		}
		network, err := netip.ParsePrefix(i.Addresses[0])
		if err == nil && !(network.Contains(first) && network.Contains(last)) {
			return fmt.Errorf("cannot use DHCP range %s: it is outside the controller's subnet %s",
				c.Range, network.Masked())
		}
	}
	return nil
}

// ReserveLease returns the interface settings that make a DHCP lease from this controller static. leased is false if
// the controller does not serve DHCP in the subnet of address.
func (c *Config) ReserveLease(mac, address string) (kept Interface, leased bool) {
	c = c.Flat()
	own, err := netip.ParseAddr(address)
	if err != nil || c.PXE != "dhcp" {
		return kept, false
	}
	for _, served := range c.Interfaces {
		for _, text := range served.Addresses {
			network, err := netip.ParsePrefix(text)
			if err == nil && network.Contains(own) && strings.EqualFold(served.ID(), c.Provisioning) {
				return Interface{
					MAC: strings.ToLower(mac), Addresses: []string{netip.PrefixFrom(own, network.Bits()).String()},
					Gateway: served.Gateway, MTU: served.MTU, Kept: true,
				}, true
			}
		}
	}
	return kept, false
}
