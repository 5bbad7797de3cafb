package service

import "roost/appliance/api"

const newActive = "another controller is active"

// step makes at most one change to a placement, and returns its description, or "" if none is due.
func step(p *api.Placement, f *facts) (change string) {
	if p.Revision == 0 {
		p.Active = f.active
		if len(p.Monitors) > 0 {
			p.Founder = p.Monitors[0].Host
		}
		return "all roles are on the first controller"
	}
	if p.Active != f.active {
		p.Active = f.active
		return newActive
	}
	for _, next := range []func(*api.Placement, *facts) string{stepDepartures, stepServers, stepCeph} {
		if change = next(p, f); change != "" {
			return change
		}
	}
	return ""
}
