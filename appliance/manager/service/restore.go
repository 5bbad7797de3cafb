package service

import (
	"roost/appliance/api"
	"roost/appliance/store"
)

// Merge replaces the placement of a restored store with that of the site's current one.
func Merge(tx, current *store.Tx) { store.Placements().Copy(tx, current, "site") }

// Restore replaces the placement of a restored store if the site's current one is lost, which leaves self as the only
// controller. stored is the placement that its host has stored, or nil. dump is the ID of a restore of OpenStack's
// databases, or ""; it is ordered only if the stored placement is lost too, because otherwise the databases are not.
func (m *Manager) Restore(tx *store.Tx, self *api.Host, stored *api.Placement, dump string) {
	p := stored
	if stored == nil || stored.Revision == 0 {
		p = rebuild(store.Placement(tx), self, m.config.URL)
		if dump != "" { // databases on a volume may have survived the controllers
			p.Databases.Restore = api.CloudRestore{ID: dump, From: api.FromDump, IfMissing: p.Cloud.HasVolume()}
		}
	}
	p = p.Clone()
	if m.config.HasCephKeys(tx) || m.facts(tx).ReportsCeph() {
		p.Founder = ""
	}
	store.Placements().Put(tx, p)
}

// OrderRestore records a restore of OpenStack's databases. The caller has checked that none is pending.
func OrderRestore(tx *store.Tx, r api.CloudRestore) {
	p := store.Placement(tx).Clone()
	p.Databases.Restore = r
	store.Placements().Put(tx, p)
}

// rebuild returns a placement with all roles on one controller. Of the backup's, it keeps only what cannot have been
// undone since. Other hosts may have taken the names of departed ones, so only their addresses still count.
func rebuild(backup *api.Placement, self *api.Host, url string) *api.Placement {
	p := api.FirstPlacement(self.ID, self.Name, []string{url})
	p.Generation = backup.Generation
	p.Databases.Series = backup.Databases.Series
	p.Ceph = backup.Ceph
	p.Accounts = backup.Accounts
	p.Secrets = backup.Secrets
	p.AutoOSDMemory = backup.AutoOSDMemory
	p.AutoMemoryOverhead = backup.AutoMemoryOverhead
	p.CapOSDMemory = backup.CapOSDMemory
	p.Clustered = backup.Clustered || self.Later
	if backup.Founder != "" || backup.Revision == 0 {
		p.Founder = self.ID
	}
	if c := backup.Cloud; c != nil {
		p.Cloud = &api.Cloud{Ceph: c.Ceph, Volume: c.Volume, Address: c.Address}
	}
	for _, d := range backup.Departures {
		if d.State != api.Draining {
			d.State = api.Removed
			d.Replaced = true
			p.Departures = append(p.Departures, d)
		}
	}
	return p
}

// AwaitData makes the workloads and the backups of a restored site wait for a restore of its data, if it has backups of
// that. The site's only host was replaced, so this also applies without Ceph.
func AwaitData(tx *store.Tx) {
	if status := store.DataBackups().Get(tx, store.DataBackupKind); status != nil {
		p := store.Placement(tx).Clone()
		p.Emptied = status.Recovered + 1
		store.Placements().Put(tx, p)
	}
}
