package config

import (
	"cmp"
	"net/netip"
	"slices"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/store"
)

// readdressed reports whether a change replaces an address of a host with another in the same subnet.
func readdressed(have, next *spec.Config, address netip.Addr) bool {
	for name, s := range next.Network.AllSubnets() {
		if own, _ := netip.ParseAddr(have.SubnetAddresses[name]); own == address && s.Prefix().Contains(address) {
			return next.SubnetAddresses[name] != "" && !next.Has(address.String())
		}
	}
	return false
}

// checkReaddress refuses to replace an address that is in use, unless the site can do without the host: its services
// follow only after the trial. active is the host ID of the active controller.
func checkReaddress(tx *store.Tx, h *api.Host, have, next *spec.Config, active string) error {
	for _, address := range have.UniqueAddresses() {
		if !readdressed(have, next, address) || userOf(tx, h, have, address.String()) == "" {
			continue
		}
		if why := readdressBlocker(tx, h, have, address.String(), active); why != "" {
			return api.Invalid.Errorf("cannot change the address %s of host %s: %s", address, h.Name, why)
		}
	}
	return nil
}

func readdressBlocker(tx *store.Tx, h *api.Host, have *spec.Config, address, active string) string {
	const remedy = "; add controllers until there are three, or move the site to another subnet"
	p := store.Placement(tx)
	hosts := store.Hosts().Scan(tx)
	votes := store.Votes().Scan(tx)
	at := func(role api.Instances) bool { return slices.Contains(role.Addresses(), address) }
	hasSuccessor := slices.ContainsFunc(votes,
		func(v *api.Member) bool { return v.Host != h.ID && v.State == api.Voter })
	switch {
	case have.OpenStack != nil && at(p.OpenStack):
		return "OpenStack cannot change its address; keep it"
	case h.ID == active && !hasSuccessor:
		return "no other controller can take over" + remedy
	case p.Founder == "" && at(p.Monitors) && (have.Ceph == nil || len(p.Monitors.Members()) < 3):
		return "Ceph has no quorum without its monitor" + remedy
	case h.StoresData() && h.Stop != nil && len(h.Stop.Unreachable) > 0 && at(p.Storage):
		return h.Stop.Unreachable[0] + " would be unavailable; raise ceph.copies, or move the site to another subnet"
	case h.ID == active:
		return "it is the active controller; first run roost site handover"
	}
	for _, other := range hosts {
		if other.ID != h.ID && votesOrStores(tx, h) && votesOrStores(tx, other) && moving(tx, other) {
			return "host " + other.Name + " is changing its network; wait until roost site status shows no move"
		}
	}
	risk := cmp.Or(h.QuorumRisk(hosts, votes), h.DataRisk(hosts))
	if h.StoresData() && len(p.Monitors.Members()) == 2 {
		risk = cmp.Or(risk, "a Ceph monitor is joining or leaving")
	}
	if h.StoresData() && h.Stop != nil && len(h.Stop.Blockers) > 0 {
		risk = cmp.Or(risk, h.Stop.Blockers[0])
	}
	if risk != "" {
		return risk + "; wait until roost site status shows all services as up"
	}
	return ""
}

func votesOrStores(tx *store.Tx, h *api.Host) bool {
	return endpointOf(tx, h.ID) != "" || h.StoresData()
}

// moving reports whether a host has a network on trial, or services outside the subnets of their roles.
func moving(tx *store.Tx, h *api.Host) bool {
	c := store.Configs().Peek(tx, h.ID)
	differs := func(role, address string) bool {
		desired, found := c.RoleAddress(role)
		return found && address != "" && address != desired.String()
	}
	monitor := cmp.Or(store.Placement(tx).Monitors.On(h.ID), &api.Instance{})
	return h.NetworkTrial || differs(spec.RoleManagement, endpointOf(tx, h.ID)) ||
		differs(spec.RoleStorage, h.Bound[spec.RoleStorage]) ||
		h.StoresData() && differs(spec.RoleStorage, monitor.Address)
}
