package linux

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// Addresses returns the machine's global unicast addresses, without prefix lengths. It omits deprecated ones (RFC
// 4862, section 5.5.4), which include old network prefixes and the site's virtual IPs.
func (m Machine) Addresses() []string {
	list, err := netlink.AddrList(nil, netlink.FAMILY_ALL)
	if err != nil && !errors.Is(err, netlink.ErrDumpInterrupted) { // addresses changed during the dump
		return nil
	}
	var out []string
	for _, a := range list {
		if a.IP.IsGlobalUnicast() && a.Flags&unix.IFA_F_DEPRECATED == 0 {
			out = append(out, net.IP(a.IP).String())
		}
	}
	return out
}

// Prefixes returns the machine's global unicast addresses with their prefix lengths.
func (m Machine) Prefixes() (out []netip.Prefix) {
	list, _ := net.InterfaceAddrs() // it is empty after an error
	for _, a := range list {
		if p, err := netip.ParsePrefix(a.String()); err == nil && p.Addr().IsGlobalUnicast() {
			out = append(out, p)
		}
	}
	return out
}

// DeleteLinks deletes the virtual network interfaces with the given names, if they exist.
func (m Machine) DeleteLinks(names []string) error {
	var errs []error
	for _, name := range names {
		if link, err := netlink.LinkByName(name); err == nil {
			if err := netlink.LinkDel(link); err != nil {
				errs = append(errs, fmt.Errorf("cannot delete link %s: %w", name, err))
			}
		}
	}
	return errors.Join(errs...)
}

// Unlinked reports whether no network interface with a carrier has an address.
func Unlinked(a netip.Addr) bool {
	link, err := net.InterfaceByName(LinkWith(netip.PrefixFrom(a, a.BitLen()).String()))
	return a.IsGlobalUnicast() && (err != nil || link.Flags&net.FlagRunning == 0)
}

// LinkWith returns the name of the network interface that has an address, given with its prefix length, or "".
func LinkWith(address string) string {
	ip, _, _ := net.ParseCIDR(address)
	list, _ := netlink.AddrList(nil, netlink.FAMILY_ALL)
	list = slices.DeleteFunc(list, func(a netlink.Addr) bool { // package reroute's stand-in on the loopback interface
		return a.LinkIndex == 1 && a.Flags&unix.IFA_F_PERMANENT == 0
	})
	if i := slices.IndexFunc(list, func(a netlink.Addr) bool { return a.IP.Equal(ip) }); i >= 0 {
		if link, err := netlink.LinkByIndex(list[i].LinkIndex); err == nil {
			return link.Attrs().Name
		}
	}
	return ""
}
