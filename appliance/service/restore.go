package service

import (
	"roost/appliance/api"
	"roost/appliance/store"
)

// Merge replaces the placement of a restored store with that of the site's current one.
func Merge(tx, current *store.Tx) { store.Placements().Copy(tx, current, "site") }

// Restore replaces the placement of a restored store if the site's current one is lost, which leaves self as the only
// controller. stored is the placement that its host has stored, or nil.
func (m *Manager) Restore(tx *store.Tx, self *api.Host, stored *api.Placement) {
	p := stored
	if stored == nil || stored.Revision == 0 {
		p = rebuild(store.Placement(tx), self, m.config.URL)
	}
	p = p.Clone()
	if m.config.HasCephKeys(tx) || m.facts(tx).reportsCeph() {
		p.Founder = ""
	}
	store.Placements().Put(tx, p)
}

// rebuild returns a placement with all roles on one controller. Of the backup's, it keeps only what cannot have been
// undone since. Other hosts may have taken the names of departed ones, so only their addresses still count.
func rebuild(backup *api.Placement, self *api.Host, url string) *api.Placement {
	p := api.FirstPlacement(self.ID, self.Name, []string{url})
	p.Generation = backup.Generation
	if p.Clustered = backup.Clustered || self.Later; backup.Founder != "" || backup.Revision == 0 {
		p.Founder = self.ID
	}
	if c := backup.Cloud; c != nil {
		p.Cloud = &api.Cloud{Ceph: c.Ceph, Volume: c.Volume, Address: c.Address}
	}
	for _, d := range backup.Departures {
		if d.State != api.Draining {
			d.State, d.Replaced = api.Removed, true
			p.Departures = append(p.Departures, d)
		}
	}
	return p
}
