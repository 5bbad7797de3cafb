package replication

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"roost/appliance/component/ceph/client"
	"roost/appliance/component/ceph/plan"
)

// CheckRemaining returns nil if the other OSDs can hold all data without the leaving ones.
func CheckRemaining(p plan.Plan, c *client.Status, leaving []client.PlacedOSD) error {
	for _, tier := range TiersOf(p, c) {
		r := TargetOf(p, tier).Scheme
		hosts := tier.Hosts(leaving...)
		if err := r.Check(hosts, tier.Stored()); err != nil && slices.ContainsFunc(leaving, tier.uses) {
			return tier.Qualify(r.WithRepair(err, hosts, tier.Stored()))
		}
	}
	return nil
}

// CheckRecovery returns nil unless the data of lost OSDs would take other disks beyond maxFill. Replicas for which the
// rule has no place are not recovered, and so need no space.
func CheckRecovery(p plan.Plan, c *client.Status, lost ...client.PlacedOSD) error {
	for _, tier := range TiersOf(p, c) {
		r := currentOf(p, tier)
		before := r.fills(tier.Hosts(), tier.Stored())
		after := r.fills(tier.Hosts(lost...), tier.Stored())
		for _, host := range slices.Sorted(maps.Keys(after)) {
			if after[host] >= MaxFill && after[host] > before[host]+1e-6 {
				return tier.Qualify(fmt.Errorf("the remaining disks of host %s would be more than %.0f %% full",
					host, 100*MaxFill))
			}
		}
	}
	return nil
}

// Unrecoverable returns the OSDs that are down and must stay in, and the reason for the first.
func Unrecoverable(p plan.Plan, c *client.Status) (held []client.PlacedOSD, reason error) {
	down := slices.DeleteFunc(c.Placed(), func(o client.PlacedOSD) bool { return o.Up == 1 || o.In == 0 })
	if len(down) == 0 || CheckRecovery(p, c, down...) == nil {
		return nil, nil
	}
	var lost []client.PlacedOSD
	for _, o := range down {
		if err := CheckRecovery(p, c, append(lost, o)...); err != nil {
			held = append(held, o)
			reason = cmp.Or(reason, err)
		} else {
			lost = append(lost, o)
		}
	}
	return held, reason
}
