package store

import (
	"slices"
	"time"

	"roost/appliance/api"
)

// DataBackupKind is the kind of the records about the backups of data, and the ID of their status.
const DataBackupKind = "data-backup"

// DataBackups has the status of the backups of data. It exists while the site has the setting backup.data.
func DataBackups() Table[api.DataBackupStatus] { return TableOf[api.DataBackupStatus](DataBackupKind) }

// DataRestoreKind is the kind of the records of [DataRestores].
const DataRestoreKind = "data-restore" // frozen: stored

// DataRestores has the jobs that restore data.
func DataRestores() Table[api.BackupJob] { return TableOf[api.BackupJob](DataRestoreKind) }

// DataBackupSummary returns the age of the backups of data, or nil if the site has no target for them.
func DataBackupSummary(tx *Tx) *api.DataBackupSummary {
	status := DataBackups().Get(tx, DataBackupKind)
	if status == nil {
		return nil
	}
	return &api.DataBackupSummary{Complete: status.Complete}
}

// DataRecovery is the progress of a site's recovery from a loss of data. It outlasts the setting backup.data.
type DataRecovery struct {
	// Recovered is the last [api.Placement.Emptied] whose data was restored.
	Recovered int64 `json:"recovered,omitempty"`
	// GivenUp is a later one whose data was given up, by setting an empty target at the time GivenUpAt.
	GivenUp   int64     `json:"givenUp,omitempty"`
	GivenUpAt time.Time `json:"givenUpAt,omitzero"`
	// Unheld is true if the site waits again, after its workloads were free to start without their data.
	Unheld bool `json:"unheld,omitempty"`
	// Generation is that of the placement with which the site was restored to a new machine, if it had Ceph.
	Generation *int64 `json:"generation,omitempty"`
}

// DataItems are the items that can have an interval, as the last run of backups has found them.
type DataItems struct {
	Target string     `json:"target"` // as in the status
	Items  []DataItem `json:"items"`
}

// DataItem is a VM, a volume or another disk.
type DataItem struct {
	Name  string    `json:"name"`  // KIND/NAME
	Key   string    `json:"key"`   // KIND/ID
	Saved time.Time `json:"saved"` // time of its newest backup, or at which it was first found without one
	// Untracked is the reason why Ceph does not track its changes, or empty.
	Untracked string `json:"untracked,omitempty"`
	Reread    bool   `json:"reread,omitempty"` // its last two backups have read it in full nevertheless
	// Coarse is the size of its disks in bytes, if its backups have the large chunks of release 0.4.
	Coarse int64 `json:"coarse,omitempty"`
}

const dataItemsID = "items"

// DataItemsOf returns the items at the present target.
func DataItemsOf(tx *Tx) []DataItem {
	status := DataBackups().Get(tx, DataBackupKind)
	list := TableOf[DataItems](DataBackupKind).Get(tx, dataItemsID)
	if status == nil || list == nil || list.Target != status.Target {
		return nil
	}
	return list.Items
}

// PutDataItems stores the items.
func PutDataItems(tx *Tx, list *DataItems) {
	TableOf[DataItems](DataBackupKind).PutAs(tx, dataItemsID, list)
}

const dataRecoveryID = "recovery"

// DataRecoveryOf returns the site's record, which may be empty.
func DataRecoveryOf(tx *Tx) DataRecovery {
	if recovery := TableOf[DataRecovery](DataBackupKind).Get(tx, dataRecoveryID); recovery != nil {
		return *recovery
	}
	return DataRecovery{}
}

// PutDataRecovery stores the site's record.
func PutDataRecovery(tx *Tx, recovery DataRecovery) {
	TableOf[DataRecovery](DataBackupKind).PutAs(tx, dataRecoveryID, &recovery)
}

// AwaitsRebuild reports whether the site was restored to a new machine, and its Ceph has not been rebuilt since.
func AwaitsRebuild(tx *Tx) bool {
	generation := DataRecoveryOf(tx).Generation
	return generation != nil && *generation == Placement(tx).Generation
}

// AwaitsData reports whether Ceph has started empty, or may be about to, and the data has not been restored since.
func AwaitsData(tx *Tx) bool {
	status := DataBackups().Get(tx, DataBackupKind)
	if status == nil {
		return false
	}
	p := Placement(tx)
	mayStartEmpty := p.Rebuild != nil && p.Rebuild.Force && p.Rebuild.Source == ""
	return p.Emptied > status.Recovered || mayStartEmpty || AwaitsRebuild(tx)
}

// AwaitsWorkloads reports whether the site awaits its data, or the restore of that still waits for the workloads. The
// load of the hosts is not their usual one then.
func AwaitsWorkloads(tx *Tx) bool {
	return AwaitsData(tx) || slices.ContainsFunc(DataRestores().Scan(tx), func(job *api.BackupJob) bool {
		return job.Released && job.State == api.Running
	})
}
