package bmc

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"

	"roost/appliance/api"
	"roost/appliance/store"
)

const wakePort = 9 // discard

// wake sends Wake-on-LAN packets into the subnets that this controller shares with a host.
func (m *Manager) wake(ctx context.Context, by store.Actor, h *api.Host) error {
	var targets []netip.AddrPort
	links, err := net.Interfaces()
	for _, link := range links {
		own, _ := link.Addrs() // none if the link has just been removed
		for _, address := range own {
			if to := broadcast(address.String(), h.Addresses); to.IsValid() && link.Flags&net.FlagBroadcast != 0 {
				targets = append(targets, netip.AddrPortFrom(to.WithZone(link.Name), wakePort))
			}
		}
	}
	if err == nil && len(targets) == 0 {
		err = errors.New("the active controller is in none of its subnets, and " + unregistered(h))
	}
	if err == nil {
		err = m.update(ctx, func(tx *store.Tx) error {
			tx.Audit(by, "power on host", "host/"+h.ID, "name "+h.Name+", with Wake-on-LAN")
			return nil
		})
	}
	if err == nil {
		err = sendMagicPackets(targets, h.MACs)
	}
	if err != nil {
		return fmt.Errorf("cannot wake host %s: %w", h.Name, err)
	}
	return nil
}

// broadcast returns the address of all nodes in a subnet if that contains one of the addresses, or the zero address.
func broadcast(subnet string, addresses []string) netip.Addr {
	prefix, _ := netip.ParsePrefix(subnet) // an invalid one contains nothing
	for _, text := range addresses {
		text, _, _ = strings.Cut(text, "/")
		address, _ := netip.ParseAddr(text)
		switch {
		case !prefix.Contains(address) || !address.IsGlobalUnicast():
		case address.Is6():
			return netip.IPv6LinkLocalAllNodes()
		default:
			all := address.As4()
			for i, mask := range net.CIDRMask(prefix.Bits(), 32) {
				all[i] |= ^mask
			}
			return netip.AddrFrom4(all)
		}
	}
	return netip.Addr{}
}

// sendMagicPackets fails only if it sends none.
func sendMagicPackets(targets []netip.AddrPort, macs []string) error {
	conn, err := net.ListenUDP("udp", nil)
	if err != nil {
		return err
	}
	defer conn.Close()
	result := errors.New("it has no MAC address")
	for _, text := range macs {
		mac, err := net.ParseMAC(text)
		if err != nil || len(mac) != 6 {
			continue
		}
		packet := append(bytes.Repeat([]byte{0xff}, 6), bytes.Repeat(mac, 16)...)
		for _, to := range targets {
			if _, err := conn.WriteToUDPAddrPort(packet, to); result != nil {
				result = err
			}
		}
	}
	return result
}
