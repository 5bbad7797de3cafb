package site

import (
	"cmp"
	"net/netip"

	"roost/appliance/api"
	"roost/appliance/spec"
)

// Address returns a host's configured address in the subnet of a role, or "" if it has none.
func (f *Facts) Address(host, role string) string {
	if address, found := f.Configs[host].RoleAddress(role); found {
		return address.String()
	}
	return ""
}

// Monitor returns an instance with the address for a new monitor on its host.
func (f *Facts) Monitor(p *api.Placement, in api.Instance) api.Instance {
	in.Address = cmp.Or(f.Address(in.Host, spec.RoleStorage), in.Address)
	if own := p.Storage.On(in.Host); own != nil {
		in.Address = own.Address
	}
	return in
}

// Misplaced reports whether an instance is outside the subnet of a role. A DNS name is left to its owner.
func (f *Facts) Misplaced(in api.Instance, role string) bool {
	_, err := netip.ParseAddr(in.Address)
	return err == nil && cmp.Or(f.Address(in.Host, role), in.Address) != in.Address
}

// Move gives an instance its address in the subnet of a role, once its host has confirmed that. It returns the change.
func (f *Facts) Move(in *api.Instance, role string) string {
	h := f.Host(in.Host)
	address := f.Address(in.Host, role)
	if h == nil || !f.Misplaced(*in, role) || !h.Holds(address) {
		return ""
	}
	in.Address = address
	return in.Name + " uses the " + role + " address " + address
}

// Lags reports whether a host runs a component outside the subnet of its role.
func (f *Facts) Lags(h *api.Host, role string) bool {
	return f.Misplaced(api.Instance{Host: h.ID, Address: h.Bound[role]}, role)
}
