package service

import (
	"cmp"
	"net/netip"

	"roost/appliance/api"
	"roost/appliance/spec"
)

// address returns a host's configured address in the subnet of a role, or "" if it has none.
func (f *facts) address(host, role string) string {
	if address, found := f.configs[host].RoleAddress(role); found {
		return address.String()
	}
	return ""
}

// monitor returns an instance with the address for a new monitor on its host.
func (f *facts) monitor(p *api.Placement, in api.Instance) api.Instance {
	in.Address = cmp.Or(f.address(in.Host, spec.RoleStorage), in.Address)
	if own := p.Storage.On(in.Host); own != nil {
		in.Address = own.Address
	}
	return in
}

// misplaced reports whether an instance is outside the subnet of a role. A DNS name is left to its owner.
func (f *facts) misplaced(in api.Instance, role string) bool {
	_, err := netip.ParseAddr(in.Address)
	return err == nil && cmp.Or(f.address(in.Host, role), in.Address) != in.Address
}

// move gives an instance its address in the subnet of a role, once its host has confirmed that. It returns the change.
func (f *facts) move(in *api.Instance, role string) string {
	h, address := f.host(in.Host), f.address(in.Host, role)
	if h == nil || !f.misplaced(*in, role) || !h.Holds(address) {
		return ""
	}
	in.Address = address
	return in.Name + " uses the " + role + " address " + address
}

// stepSubnets moves the instances whose order does not matter: API servers listen on all addresses, and the others have
// not started yet.
func stepSubnets(p *api.Placement, f *facts) (change string) {
	follow := func(list api.Instances, role string) {
		for i := 0; i < len(list) && change == ""; i++ {
			change = f.move(&list[i], role)
		}
	}
	follow(p.Servers, spec.RoleCluster)
	follow(p.OpenStack, spec.RoleCluster)
	if p.Founder != "" {
		follow(p.Monitors, spec.RoleStorage)
	}
	if !f.runsCeph(p) {
		follow(p.Managers, spec.RoleManagement)
	}
	return change
}
