package vip

import (
	"errors"
	"fmt"
	"net"
	"net/netip"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// nic is the interface that holds an address.
type nic struct {
	name  string
	index int
	mac   net.HardwareAddr
	own   []net.HardwareAddr // MACs of all interfaces: on a shared network, each answers for all addresses
}

// findInterface returns the interface that has one of the host's own addresses in the same network. The network
// of a single address is the subnet of the host that contains it.
func findInterface(site netip.Prefix) (*nic, error) {
	list, err := addresses(nil)
	if err != nil {
		return nil, err
	}
	all, err := net.Interfaces()
	if err != nil {
		return nil, err
	}
	out := &nic{}
	for _, a := range list {
		own, ok := netip.AddrFromSlice(a.IP)
		near := site.Contains(own.Unmap()) || site.IsSingleIP() && a.Contains(site.Addr().AsSlice())
		if !ok || own.Unmap() == site.Addr() || !near || a.Flags&unix.IFA_F_DEPRECATED != 0 {
			continue
		}
		for _, i := range all {
			if i.Index == a.LinkIndex && len(i.HardwareAddr) == 6 && out.index == 0 {
				out.name = i.Name
				out.index = i.Index
				out.mac = i.HardwareAddr
			}
		}
	}
	if out.index == 0 && site.IsSingleIP() {
		return nil, errors.New("it is in no subnet of this controller")
	}
	if out.index == 0 {
		return nil, fmt.Errorf("no interface of this controller has an address in %s; "+
			"give it one there, or change addresses with 'roost site config --edit'", site.Masked())
	}
	for _, i := range all {
		out.own = append(out.own, i.HardwareAddr)
	}
	return out, nil
}

// addresses lists the addresses of one interface, or of all if link is nil.
func addresses(link netlink.Link) ([]netlink.Addr, error) {
	list, err := netlink.AddrList(link, netlink.FAMILY_ALL)
	if errors.Is(err, netlink.ErrDumpInterrupted) { // they changed during the dump
		list, err = netlink.AddrList(link, netlink.FAMILY_ALL)
	}
	if err != nil && !errors.Is(err, netlink.ErrDumpInterrupted) {
		return nil, fmt.Errorf("cannot list addresses: %w", err)
	}
	return list, nil
}

func (n *nic) has(address netip.Addr) (bool, error) {
	list, err := addresses(&netlink.Device{LinkAttrs: netlink.LinkAttrs{Index: n.index, Name: n.name}})
	for _, a := range list {
		if a.IP.Equal(address.AsSlice()) {
			return true, nil
		}
	}
	return false, err
}

// put adds an address to the interface, or resets its lifetime. It has a host prefix, because the host's own address
// already provides the route. The kernel's duplicate address detection is off, because the holder does its own.
func (n *nic) put(address netip.Addr) error {
	a := n.address(address)
	a.ValidLft = int(lifetime.Seconds())
	a.Flags = unix.IFA_F_NODAD
	if err := netlink.AddrReplace(nil, a); err != nil {
		return fmt.Errorf("cannot add it to %s: %w", n.name, err)
	}
	return nil
}

func (n *nic) remove(address netip.Addr) error {
	err := netlink.AddrDel(nil, n.address(address))
	if errors.Is(err, unix.EADDRNOTAVAIL) || errors.Is(err, unix.ENODEV) {
		return nil // already removed
	}
	return err
}

func (n *nic) address(address netip.Addr) *netlink.Addr {
	bits := address.BitLen()
	return &netlink.Addr{LinkIndex: n.index, IPNet: &net.IPNet{IP: address.AsSlice(), Mask: net.CIDRMask(bits, bits)}}
}
