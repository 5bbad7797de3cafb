package store

import "roost/appliance/api"

// ServiceGroups holds the service groups, by name. The record of a removed group remains, so that no epoch repeats.
func ServiceGroups() Table[api.ServiceGroup] {
	return Table[api.ServiceGroup]{kind: "service", identify: func(g *api.ServiceGroup) string { return g.Name }}
}
