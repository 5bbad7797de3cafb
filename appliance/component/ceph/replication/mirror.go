package replication

import (
	"slices"

	"roost/appliance/component/ceph/client"
	"roost/appliance/component/ceph/plan"
)

// MirroredPools returns the pools that have one replica on each of two hosts.
func MirroredPools(c *client.Status) []client.Pool {
	return slices.DeleteFunc(ManagedPools(c), func(p client.Pool) bool {
		r, _ := SchemeOf(c.Crush, p)
		return r != Scheme{2, 1}
	})
}

// ServersOf returns the two hosts of which one may continue alone, or nil.
func ServersOf(p plan.Plan, c *client.Status) (hosts []string) {
	for _, o := range c.Placed() {
		if o.Weight > 0 && !slices.Contains(hosts, o.Host) {
			hosts = append(hosts, o.Host)
		}
	}
	if !p.Spec.SingleCopyWrites || len(hosts) != 2 || len(MirroredPools(c)) == 0 {
		return nil
	}
	return hosts
}

// SuccessorOf returns the server that should continue alone, because the other is fenced or stops by plan, or "".
func SuccessorOf(p plan.Plan, c *client.Status) string {
	servers := ServersOf(p, c)
	remaining := slices.DeleteFunc(slices.Clone(servers), p.IsFenced)
	if len(remaining) == 2 {
		remaining = slices.DeleteFunc(remaining, func(host string) bool { return host == p.Placement.CephStopping })
	}
	if len(remaining) != 1 {
		return ""
	}
	return remaining[0]
}

// IsAlone reports whether a host is the survivor, and may accept writes without the other server.
func IsAlone(c *client.Status, host string) bool {
	return slices.ContainsFunc(c.OSDsOn(host), client.PlacedOSD.HasNodown) &&
		slices.ContainsFunc(MirroredPools(c), func(p client.Pool) bool { return p.MinSize < 2 })
}
