package spec

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
)

// HandsOut reads the range of addresses that a controller hands out: FIRST-LAST, IPv4.
func (c *Config) HandsOut() (first, last netip.Addr, err error) {
	from, to, _ := strings.Cut(c.Range, "-")
	first, wrong := netip.ParseAddr(strings.TrimSpace(from))
	last, alsoWrong := netip.ParseAddr(strings.TrimSpace(to))
	if wrong != nil || alsoWrong != nil || !first.Is4() || !last.Is4() || last.Less(first) {
		return first, last, fmt.Errorf("cannot hand out addresses %q: want FIRST-LAST, for example 10.77.0.100-10.77.0.199", c.Range)
	}
	return first, last, nil
}

// ValidateProvisioning checks how a controller serves machines that boot from the network: what passes can be served as
// soon as the interface is there.
func (c *Config) ValidateProvisioning() error {
	switch {
	case !slices.Contains([]string{"", "dhcp", "proxy", "off"}, c.PXE):
		return fmt.Errorf("cannot serve new machines by %q: want dhcp, proxy or off", c.PXE)
	case c.PXE == "" || c.PXE == "off":
		return nil
	case c.Provisioning == "":
		return fmt.Errorf("cannot serve new machines by %s: provisioning names no interface", c.PXE)
	}
	if mac, err := net.ParseMAC(c.Provisioning); err != nil || !strings.EqualFold(mac.String(), c.Provisioning) {
		return fmt.Errorf("cannot serve new machines on %q (provisioning): want the MAC address of an interface, as 52:54:00:12:34:56", c.Provisioning)
	}
	if len(c.Interfaces) > 0 && !slices.ContainsFunc(c.Interfaces, func(i Interface) bool {
		return strings.EqualFold(i.MAC, c.Provisioning)
	}) {
		return fmt.Errorf("cannot serve new machines on %s (provisioning): it is not among interfaces", c.Provisioning)
	}
	if c.PXE == "proxy" {
		return nil
	}
	first, last, err := c.HandsOut()
	if err != nil {
		return err
	}
	for _, i := range c.Interfaces {
		for _, a := range append(slices.Clone(i.Addresses), i.Gateway) {
			address, _, _ := strings.Cut(a, "/")
			taken, err := netip.ParseAddr(address)
			kept := i.Kept && a != i.Gateway
			if err == nil && !kept && first.Compare(taken) <= 0 && taken.Compare(last) <= 0 {
				return fmt.Errorf("cannot hand out addresses %s: %s among them is taken", c.Range, taken)
			}
		}
		if !strings.EqualFold(i.MAC, c.Provisioning) || len(i.Addresses) == 0 {
			continue
		}
		network, err := netip.ParsePrefix(i.Addresses[0])
		if err == nil && !(network.Contains(first) && network.Contains(last)) {
			return fmt.Errorf("cannot hand out addresses %s: they are not in the controller's network %s",
				c.Range, network.Masked())
		}
	}
	return nil
}

// Keep returns the interface with which a host keeps an address that it got from the controller with this
// configuration. leased is false if that controller does not hand out addresses in its network.
func (c *Config) Keep(mac, address string) (kept Interface, leased bool) {
	own, err := netip.ParseAddr(address)
	if err != nil || c.PXE != "dhcp" {
		return kept, false
	}
	for _, served := range c.Interfaces {
		for _, text := range served.Addresses {
			network, err := netip.ParsePrefix(text)
			if err == nil && network.Contains(own) && strings.EqualFold(served.MAC, c.Provisioning) {
				return Interface{
					MAC: strings.ToLower(mac), Addresses: []string{netip.PrefixFrom(own, network.Bits()).String()},
					Gateway: served.Gateway, MTU: served.MTU, Kept: true,
				}, true
			}
		}
	}
	return kept, false
}
