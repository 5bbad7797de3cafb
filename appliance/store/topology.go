package store

import "roost/appliance/api"

// Topology returns the records from which the state of the site's services follows.
func Topology(tx *Tx) *api.Topology {
	t := &api.Topology{Placement: Placement(tx), Hosts: Hosts().Scan(tx)}
	for _, v := range Votes().Scan(tx) {
		t.Members = append(t.Members, *v)
	}
	controller := t.Placement.Active
	if controller == "" && len(t.Placement.Servers) > 0 {
		controller = t.Placement.Servers[0].Host
	}
	t.Config = Configs().Peek(tx, controller)
	return t
}
