package config

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/store"
)

// A site moves in three changes: it gets another subnet, that gets the roles, and the former subnet is removed. The
// checks in this file enforce that order, so that each service has both addresses while it moves.

// checkMove refuses a change of addresses that the services of a host cannot follow.
func checkMove(tx *store.Tx, h *api.Host, have, next *spec.Config) error {
	if len(have.SubnetAddresses)+len(next.SubnetAddresses) == 0 {
		return checkKeepsEndpoint(tx, h, have, next)
	}
	for _, role := range rolesInUse(have) {
		if why := roleBlocker(tx, h, have, next, role); why != "" {
			return api.Invalid.Errorf("cannot move the role %s of host %s to subnet %s: %s",
				role, h.Name, next.Network.SubnetOf(role), why)
		}
	}
	for _, address := range have.UniqueAddresses() {
		if next.Has(address.String()) || readdressed(have, next, address) {
			continue
		}
		why := removalBlocker(tx, h, have, address.String())
		if why != "" && next.Network != nil && len(next.Network.Subnets) == 0 && len(have.SubnetAddresses) > 0 {
			return api.Invalid.Errorf("cannot use network: it has no subnets, but host %s needs its address %s; "+
				"keep network.subnets", h.Name, address)
		} else if why != "" {
			return api.Invalid.Errorf("cannot configure host %s: it must keep the address %s: %s", h.Name, address, why)
		}
	}
	return nil
}

// rolesInUse returns the roles of the subnets in which a host runs services.
func rolesInUse(c *spec.Config) []string {
	roles := []string{spec.RoleManagement}
	if c.Kubernetes != nil || c.OpenStack != nil {
		roles = append(roles, spec.RoleCluster)
	}
	if c.Ceph != nil {
		roles = append(roles, spec.RoleStorage)
	}
	return roles
}

// roleBlocker returns why a role cannot have the address that a change gives it, or "".
func roleBlocker(tx *store.Tx, h *api.Host, have, next *spec.Config, role string) string {
	from, had := have.RoleAddress(role)
	to, found := next.RoleAddress(role)
	if !had { // the site adopts subnets
		from = siteEndpoint(tx, h, have)
	}
	switch {
	case !found || !from.IsValid() || from == to || readdressed(have, next, from):
	case had && !slices.Contains(h.Addresses, from.String()): // this corrects an address that it never had
	case from.Is4() != to.Is4():
		return "services cannot move between IPv4 and IPv6; choose a subnet of the same family"
	case role == spec.RoleCluster && have.OpenStack != nil:
		return fmt.Sprintf("OpenStack cannot change its address; leave that role with the subnet of %s", from)
	case role == spec.RoleStorage && have.OpenStack != nil: // Nova stores them with each attachment
		return fmt.Sprintf("OpenStack's attached volumes keep the addresses of Ceph's monitors; "+
			"leave that role with the subnet of %s", from)
	case !had && !have.Has(from.String()):
		return fmt.Sprintf("its address %s is a lease; first make it static with roost host config %s", from, h.Name)
	case !have.Has(to.String()):
		return "it has no address there yet; first add the subnet, and leave the role with that of " + from.String()
	case !h.Holds(to.String()):
		return fmt.Sprintf("it has not confirmed the address %s; wait until it is online and its trial has ended, "+
			"see roost host show %s", to, h.Name)
	}
	return ""
}

// siteEndpoint returns the address at which others reach the store or the API on a host, if they do.
func siteEndpoint(tx *store.Tx, h *api.Host, have *spec.Config) netip.Addr {
	text := endpointOf(tx, h.ID)
	for _, controller := range cmp.Or(store.Sites().Get(tx, "site"), &api.Site{}).Controllers {
		if have.Has(hostOf(controller)) {
			text = cmp.Or(text, hostOf(controller))
		}
	}
	address, _ := netip.ParseAddr(text)
	return address
}

// userOf returns a service that runs at an address of a host, or "".
func userOf(tx *store.Tx, h *api.Host, have *spec.Config, address string) string {
	p := store.Placement(tx)
	placed := func(roles ...api.Instances) bool {
		return slices.ContainsFunc(slices.Concat(roles...),
			func(in api.Instance) bool { return in.Host == h.ID && in.Address == address })
	}
	listed := slices.ContainsFunc(cmp.Or(store.Sites().Get(tx, "site"), &api.Site{}).Controllers,
		func(controller string) bool { return hostOf(controller) == address })
	switch {
	case listed || endpointOf(tx, h.ID) == address:
		return "the site's control plane"
	case have.OpenStack != nil && placed(p.OpenStack):
		return "OpenStack"
	case have.Kubernetes != nil && placed(p.Servers), h.Bound[spec.RoleCluster] == address:
		return "Kubernetes"
	case p.Founder == "" && placed(p.Monitors, p.Managers, p.Storage),
		slices.Contains(slices.Collect(maps.Values(h.Bound)), address):
		return "Ceph"
	}
	return ""
}

// removalBlocker returns why a host cannot give up an address, or "".
func removalBlocker(tx *store.Tx, h *api.Host, have *spec.Config, address string) string {
	if have.Network == nil && !siteEndpoint(tx, h, have).IsValid() {
		return "" // it adopts subnets, and no other host depends on its address
	}
	if have.Ceph != nil && h.StoresData() && have.Network != nil && h.Holds(address) {
		for _, network := range []string{have.Ceph.Network, have.Ceph.Cluster} {
			if prefix, _ := netip.ParsePrefix(network); prefix.Contains(netip.MustParseAddr(address)) {
				return "ceph.network or ceph.cluster selects it; first change that with roost site config --edit"
			}
		}
	}
	switch user := userOf(tx, h, have, address); {
	case user == "Ceph" && have.Ceph == nil:
		return "Ceph is off, and its monitors could never start again without it; enable ceph until they have moved"
	case user != "":
		return user + " uses it; first give the roles to another subnet, and wait until roost site status shows no move"
	}
	if have.Network == nil || !h.Holds(address) {
		return ""
	}
	if have.Ceph != nil && store.Placement(tx).Storage.Has(h.ID) && h.Bound[spec.RoleStorage] == "" {
		return "Ceph has not reported its addresses yet; wait until it is ready, see roost host show " + h.Name
	}
	for _, other := range store.Hosts().Scan(tx) {
		if h.Personality.RunsControlPlane() && other.Phase == api.InService && other.Availability == api.Offline {
			return fmt.Sprintf("host %s is offline, and may have no other address of the site; power it on, "+
				"or remove it with roost host forget %[1]s", other.Name)
		}
	}
	return ""
}

// moveWarnings describes the moves that a change starts.
func moveWarnings(p *api.Placement, have, next *spec.Config) (warnings []string) {
	effects := map[string]string{
		spec.RoleManagement: "control planes restart one at a time",
		spec.RoleCluster:    "nodes and API servers restart, and pods keep running",
		spec.RoleStorage:    "Ceph restarts one host at a time, and external clients need roost ceph access again",
	}
	if len(p.Monitors) == 1 {
		effects[spec.RoleStorage] = "Ceph has one monitor, so it waits until all hosts with workloads are locked, " +
			"restarts entirely, and its clients must connect again"
	}
	for _, role := range rolesInUse(have) {
		from, had := have.RoleAddress(role)
		if to, found := next.RoleAddress(role); had && found && from != to {
			warnings = append(warnings,
				fmt.Sprintf("New %s address in subnet %s: %s.", role, next.Network.SubnetOf(role), effects[role]))
		}
	}
	return warnings
}

// checkKeepsEndpoint refuses to remove the address at which hosts connect to a controller. A host that has another
// controller's address by mistake may remove it.
func checkKeepsEndpoint(tx *store.Tx, h *api.Host, have, next *spec.Config) error {
	site := store.Sites().Get(tx, "site")
	if site == nil {
		return nil
	}
	for _, controller := range site.Controllers {
		address := hostOf(controller)
		if !have.Has(address) || next.Has(address) {
			continue
		}
		foreign := slices.ContainsFunc(members(tx), func(other member) bool {
			return other.ID != h.ID && (endpointOf(tx, other.ID) == address ||
				!h.Personality.RunsControlPlane() && other.uses(netip.MustParseAddr(address)))
		})
		if !foreign {
			return api.Invalid.Errorf("cannot configure host %s: it must keep the address %s, at which all hosts "+
				"connect to their site; to change it, first define its subnet under network.subnets with "+
				"roost site config --edit", h.Name, address)
		}
	}
	return nil
}
