package store

import "roost/appliance/api"

// DataBackupKind is the kind of the status of the backups of data, and the ID of its only record.
const DataBackupKind = "data-backup"

// DataBackups has the status of the backups of data. It exists while the site has the setting backup.data.
func DataBackups() Table[api.DataBackupStatus] { return PerHost[api.DataBackupStatus](DataBackupKind) }

// DataBackupSummary returns the age of the backups of data, or nil if the site has no target for them.
func DataBackupSummary(tx *Tx) *api.DataBackupSummary {
	status := DataBackups().Get(tx, DataBackupKind)
	if status == nil {
		return nil
	}
	return &api.DataBackupSummary{Complete: status.Complete}
}

// AwaitsData reports whether Ceph has started empty, or may be about to, and the data has not been restored since.
func AwaitsData(tx *Tx) bool {
	status := DataBackups().Get(tx, DataBackupKind)
	if status == nil {
		return false
	}
	p := Placement(tx)
	return p.Emptied > status.Recovered || p.Rebuild != nil && p.Rebuild.Force && p.Rebuild.Source == ""
}
