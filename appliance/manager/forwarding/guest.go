package forwarding

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"roost/appliance/component/openstack/vm"
	"roost/appliance/store"
	"roost/appliance/tunnel"
)

const maxPeers = 4 // addresses of a VM that are tried

func (m *Manager) resolveVM(ctx context.Context, t tunnel.Target, allow func(netip.Addr) error) (*destination, error) {
	e, err := m.config.VM(ctx, t.Name)
	if err != nil {
		return nil, described{err}
	}
	err = m.config.Store.View(ctx, func(tx *store.Tx) error {
		for i, nic := range e.NICs {
			if len(nic.Assigned) == 0 {
				e.NICs[i].Reported = slices.Concat(nic.Reported, m.config.Leases(tx, nic.MAC))
			}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	local, err := localNetworks()
	if err != nil {
		return nil, err
	}
	peers, err := guestPeers(e, t.Port, local, allow)
	if err != nil {
		return nil, err
	}
	return &destination{
		subject: "vm/" + e.Name, name: e.ID, peers: peers, allow: allow,
		hint: "check the guest's service and firewall, its security groups, and roost vm show " + e.Name,
	}, nil
}

// localNetworks returns the networks that this host reaches without a router.
func localNetworks() (list []netip.Prefix, err error) {
	own, err := net.InterfaceAddrs()
	if err != nil {
		return nil, fmt.Errorf("cannot list the addresses of this controller: %w", err)
	}
	for _, a := range own {
		if prefix, err := netip.ParsePrefix(a.String()); err == nil {
			list = append(list, prefix)
		}
	}
	return list, nil
}

// guestPeers returns the addresses at which only this VM can respond. One that the guest has chosen is always bound to
// its MAC address.
func guestPeers(
	e *vm.Endpoints, port uint16, local []netip.Prefix, allow func(netip.Addr) error,
) (peers []peer, refusal error) {
	add := func(address netip.Addr, mac net.HardwareAddr) {
		if err := allow(address); err != nil {
			refusal = cmp.Or(refusal, conflict("its address "+err.Error(), "correct the guest's network settings"))
		} else if !slices.ContainsFunc(peers, func(p peer) bool { return p.host == address.String() }) {
			peers = append(peers, peer{host: address.String(), port: port, mac: mac})
		}
	}
	for _, address := range e.FloatingIPs {
		add(address, nil)
	}
	for _, nic := range e.NICs {
		for _, address := range slices.Concat(nic.Assigned, nic.Reported) {
			switch {
			case slices.ContainsFunc(local, func(p netip.Prefix) bool { return p.Contains(address) }):
				add(address, nic.MAC)
			case slices.Contains(nic.Assigned, address):
				add(address, nil)
			default:
				refusal = cmp.Or(refusal, conflict(
					"the guest claims "+address.String()+", which the active controller cannot verify behind a router",
					"give the controllers an address in that network, or the VM a NIC in one of theirs"))
			}
		}
	}
	if len(peers) == 0 {
		return nil, cmp.Or(refusal, conflict("its address is unknown",
			"wait until it has booted, or install QEMU's guest agent in it"))
	}
	return peers[:min(len(peers), maxPeers)], nil
}
