package ceph

import (
	"roost/appliance/api"
	"roost/appliance/component/ceph/client"
)

// maxSampleAge exceeds the interval at which the health check renews the status of a healthy cluster.
const maxSampleAge = 3 * client.HealthyTTL

// Sample adds the last status of the cluster, if this host coordinates it. It runs no program.
func (a *Agent) Sample(out *api.ClusterSample) {
	p := a.Placement()
	c := a.cache.Last()
	if c != nil && p.Coordinates(p.Managers, a.ID) && a.Now().Sub(c.At).Abs() <= maxSampleAge {
		out.Ceph = summarize(c)
	}
}

func summarize(c *client.Status) *api.CephSample {
	s := &api.CephSample{
		Health: c.Health.Status, Checks: map[string]string{}, OSDs: len(c.OSDs),
		RawSize: c.Placement.Total, RawUsed: c.Placement.Used,
	}
	for code, check := range c.Health.Checks {
		if !check.Muted {
			s.Checks[code] = check.Severity
		}
	}
	for _, o := range c.OSDs {
		s.OSDsUp += o.Up
		s.OSDsIn += o.In
	}
	for _, g := range c.Placement.Groups {
		s.PGs += g.Count
		if client.InState(g.State, "stale") { // the other states are the last ones that were reported
			continue
		}
		if client.InState(g.State, "active") {
			s.PGsActive += g.Count
		}
		if client.InState(g.State, "clean") {
			s.PGsClean += g.Count
		}
	}
	return s
}
