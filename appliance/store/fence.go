package store

import "roost/appliance/api"

// Fences holds the fences of hosts, by host ID.
func Fences() Table[api.Fence] {
	return Table[api.Fence]{kind: "fence", identify: func(f *api.Fence) string { return f.Host }}
}

// Guards holds the state of the hosts' heartbeats and leases, by host ID.
func Guards() Table[api.Guard] {
	return Table[api.Guard]{kind: "guard", identify: func(g *api.Guard) string { return g.Host }}
}
