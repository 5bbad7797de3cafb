package forwarding

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"roost/appliance/component/openstack/vm"
	"roost/appliance/linux/egress"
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
	if len(e.FloatingIPs) > 0 {
		allow, err = m.withoutBMCs(ctx, allow)
		if err != nil {
			return nil, err
		}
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

// withoutBMCs returns a check that also refuses the hosts' BMCs. They are only for admins, but an operator can declare
// a network whose floating IPs are their addresses.
func (m *Manager) withoutBMCs(ctx context.Context, allow func(netip.Addr) error) (func(netip.Addr) error, error) {
	var names []string
	err := m.config.Store.View(ctx, func(tx *store.Tx) error {
		names = m.config.BMCs(tx)
		return nil
	})
	if err != nil {
		return nil, err
	}
	var bmcs []netip.Addr
	for _, name := range names {
		found, _ := net.DefaultResolver.LookupNetIP(ctx, "ip", name) // a name without an address protects none
		for _, address := range found {
			bmcs = append(bmcs, address.Unmap())
		}
	}
	return func(address netip.Addr) error {
		if slices.Contains(bmcs, address.Unmap()) {
			return fmt.Errorf("%s belongs to the BMC of a host, and is %w", address, egress.ErrForbidden)
		}
		return allow(address)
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

// guestPeers returns the addresses at which only this VM can respond. That of a NIC is always bound to its MAC address,
// because a router may lead to another machine with the same address.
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
			if slices.ContainsFunc(local, func(p netip.Prefix) bool { return p.Contains(address) }) {
				add(address, nic.MAC)
				continue
			}
			refusal = cmp.Or(refusal, conflict(
				"it has the address "+address.String()+", which the active controller cannot verify behind a router",
				"give the controllers an address in that network, or the VM a NIC in one of theirs"))
		}
	}
	if len(peers) == 0 {
		return nil, cmp.Or(refusal, conflict("its address is unknown",
			"roost vm show has the cause; wait until it has booted, or install QEMU's guest agent in it"))
	}
	return peers[:min(len(peers), maxPeers)], nil
}
