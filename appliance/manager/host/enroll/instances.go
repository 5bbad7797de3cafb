package enroll

import (
	"slices"

	"roost/appliance/api"
)

// instanceBlockers returns a blocker for each service group that a host may still run. A forgotten host gets no order
// to stop, so it would compete with the next owner for an exclusive instance, or for an address.
func instanceBlockers(groups []*api.ServiceGroup, h *api.Host) (list []api.Blocker) {
	owns := func(in api.ServiceInstance) bool {
		return in.Host == h.ID && (in.Exclusive || in.Address != "" && h.Availability != api.Offline)
	}
	for _, g := range groups {
		unconfirmed := g.Spec != nil && g.Spec.IsExclusive() && slices.Contains(g.Unconfirmed, h.ID)
		if unconfirmed || slices.ContainsFunc(g.Instances, owns) {
			list = append(list, api.Blocker{Reason: "service group " + g.Name + " could then run twice; lock the " +
				"host first, or power it off and run roost host fence " + h.Name + " --is-off"})
		}
	}
	return list
}
