package vm

import (
	"context"
	"net"
	"net/netip"
	"slices"

	"roost/appliance/api"
	"roost/appliance/component/openstack"
)

// ActionTunnel is the action of a tunnel in the audit log.
const ActionTunnel = "open tunnel to VM"

// Endpoints is what OpenStack has on record about the ways to a VM from outside.
type Endpoints struct {
	ID, Name    string
	FloatingIPs []netip.Addr
	NICs        []PhysicalNIC // the oldest first
}

// PhysicalNIC is a NIC of a VM on a physical network.
type PhysicalNIC struct {
	MAC      net.HardwareAddr
	Assigned []netip.Addr // addresses from neutron
	Reported []netip.Addr // addresses that the guest claims, if neutron assigns none; they may be those of any machine
}

// Endpoints returns the ways to a running VM. It omits private networks, whose addresses other machines may have too.
func (m *Manager) Endpoints(ctx context.Context, ref string) (out *Endpoints, err error) {
	err = m.with(ctx, ActionTunnel, ref, func(ctx context.Context, c *client, s *server) error {
		switch state := s.state(); state {
		case api.VMRunning, api.VMInstalling:
		case api.VMStopped:
			return conflict("run roost vm start "+s.name(), "it is stopped")
		default:
			return conflict("run roost vm show "+s.name(), "it is %s", state)
		}
		ports, err := c.ownPorts(ctx, "device_id="+s.ID)
		if err != nil {
			return err
		}
		networks, err := c.networks(ctx)
		if err != nil {
			return err
		}
		floating, err := c.floatingIPs(ctx, "project_id="+c.site.Project())
		if err != nil {
			return err
		}
		out = endpointsOf(s, ports, networks, floating)
		if len(out.FloatingIPs) == 0 && len(out.NICs) == 0 {
			return conflict("give it a floating IP, or run roost vm nic add "+s.name()+" --network "+defaultNetwork,
				"it has no NIC outside private networks, which the site's hosts cannot reach")
		}
		return nil
	})
	return out, err
}

func endpointsOf(s *server, ports []*port, networks []*network, floating []floatingIP) *Endpoints {
	out := &Endpoints{ID: s.ID, Name: s.name()}
	for _, p := range ports {
		for _, f := range floating {
			if f.Port == p.ID {
				out.FloatingIPs = append(out.FloatingIPs, parseAddresses(f.Address)...)
			}
		}
		isPhysical := func(n *network) bool { return n.ID == p.Network && (n.Type == "flat" || n.Type == "vlan") }
		mac, err := net.ParseMAC(p.MAC)
		if err != nil || !slices.ContainsFunc(networks, isPhysical) {
			continue
		}
		nic := PhysicalNIC{MAC: mac}
		for _, a := range p.Addresses {
			nic.Assigned = append(nic.Assigned, parseAddresses(a.Address)...)
		}
		if len(nic.Assigned) == 0 {
			nic.Reported = parseAddresses(openstack.GuestAddresses(p.Tags)...)
		}
		out.NICs = append(out.NICs, nic)
	}
	return out
}

// parseAddresses returns those texts that are addresses.
func parseAddresses(texts ...string) (list []netip.Addr) {
	for _, text := range texts {
		if address, err := netip.ParseAddr(text); err == nil {
			list = append(list, address)
		}
	}
	return list
}
