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
	own   []net.HardwareAddr // of all interfaces: on one network, each of them answers for the addresses of all
}

// findInterface finds the interface by an address of this host in the same network.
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
		if own = own.Unmap(); !ok || own == site.Addr() || !site.Contains(own) || a.Flags&unix.IFA_F_DEPRECATED != 0 {
			continue
		}
		for _, i := range all {
			if i.Index == a.LinkIndex && len(i.HardwareAddr) == 6 && out.index == 0 {
				out.name, out.index, out.mac = i.Name, i.Index, i.HardwareAddr
			}
		}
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

// addresses lists those of one interface, or of all.
func addresses(link netlink.Link) ([]netlink.Addr, error) {
	list, err := netlink.AddrList(link, netlink.FAMILY_ALL)
	if errors.Is(err, netlink.ErrDumpInterrupted) { // some changed meanwhile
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

// put gives the interface an address for its lifetime, or the address a new lifetime. It brings no network with it,
// which the host's own address has. The kernel need not look for duplicates: the holder does.
func (n *nic) put(address netip.Addr) error {
	a := n.address(address)
	a.ValidLft, a.Flags = int(lifetime.Seconds()), unix.IFA_F_NODAD
	if err := netlink.AddrReplace(nil, a); err != nil {
		return fmt.Errorf("cannot add it to %s: %w", n.name, err)
	}
	return nil
}

func (n *nic) remove(address netip.Addr) error {
	err := netlink.AddrDel(nil, n.address(address))
	if errors.Is(err, unix.EADDRNOTAVAIL) || errors.Is(err, unix.ENODEV) {
		return nil // it is gone
	}
	return err
}

func (n *nic) address(address netip.Addr) *netlink.Addr {
	bits := address.BitLen()
	return &netlink.Addr{LinkIndex: n.index, IPNet: &net.IPNet{IP: address.AsSlice(), Mask: net.CIDRMask(bits, bits)}}
}
