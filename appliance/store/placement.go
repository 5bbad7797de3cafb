package store

import "roost/appliance/api"

// Placements holds one object, named "site". It is empty in a new site, and in a backup of release 0.1 or 0.2.
func Placements() Table[api.Placement] {
	return Table[api.Placement]{kind: "placement", identify: func(*api.Placement) string { return "site" },
		stamp: func(p *api.Placement, r int64) { p.Revision = r }}
}

// Placement returns the site's placement, which is never nil and must not be modified. Without a record, all roles are
// on the first controller.
func Placement(tx *Tx) *api.Placement {
	if stored := Placements().Scan(tx); len(stored) > 0 { // Scan caches it, and every heartbeat reads it
		return stored[0]
	}
	site := Sites().Get(tx, "site")
	first := api.FirstController(Hosts().Scan(tx))
	if site == nil || first == nil {
		return &api.Placement{Schema: 1}
	}
	return api.FirstPlacement(first.ID, first.Name, site.Controllers)
}
