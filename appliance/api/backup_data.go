package api

import (
	"slices"
	"strings"
	"time"

	"roost/appliance/spec"
)

// Values of [DataBackup.Consistency].
const (
	ConsistencyFrozen  = "frozen"
	ConsistencyPaused  = "paused"
	ConsistencyCrash   = "crash"
	ConsistencyStopped = "stopped"
)

// DataBackup is a backup of one item, such as a VM.
type DataBackup struct {
	ID string `json:"id"` // ID of the backup
	// Kind of the item. vm, volume and image are OpenStack's; claim is the volume of a pod, and service that of a
	// service group; rbd is another image in Ceph; files is CephFS; bucket is in S3; site is the site's own backup;
	// registry is a repository of pushed container images; ceph has the users of Ceph; state is a directory of a host.
	Kind string    `json:"kind" enum:"vm,volume,image,claim,service,rbd,files,bucket,site,registry,ceph,state"`
	Item string    `json:"item"`           // identifies the item among those of its kind, such as by its UUID
	Name string    `json:"name,omitempty"` // name of the item at that time
	Time time.Time `json:"time"`           // time of its snapshots
	// State of the disks. frozen: their file systems were frozen. paused and crash: as after a power cut,
	// and the VM was paused for it or was not. stopped: nothing was using them.
	Consistency string           `json:"consistency" enum:"frozen,paused,crash,stopped"`
	Disks       []DataBackupDisk `json:"disks"`           // disks; a VM boots from the first
	Files       []string         `json:"files,omitempty"` // names of further files, such as the item's definition
	Size        int64            `json:"size"`            // bytes of its disks, files or objects
	Read        int64            `json:"read"`            // bytes that were read from the disks for this backup
	// Bytes of each chunk of its disks; absent without disks.
	ChunkSize int64 `json:"chunkSize,omitempty"`
	Tree      bool  `json:"tree,omitempty"`   // it has files or objects, which can be listed and fetched
	Reread    bool  `json:"reread,omitempty"` // a disk was read in full, because Ceph had not tracked its changes
	// The site no longer has the item. For service, rbd, bucket and registry, that is the state at the last run. It is
	// absent for files, site, ceph and state, and if the item's component is down.
	Deleted bool `json:"deleted,omitempty"`
}

// DataBackupDisk is a disk in a backup.
type DataBackupDisk struct {
	Name string `json:"name"` // name of the disk
	Size int64  `json:"size"` // bytes
}

// DataBackups lists backups of data.
type DataBackups struct {
	Items []DataBackup `json:"items"` // backups by item, the newest of each first
	// Cursor of the next page, for the parameter after; absent on the last page, and without a limit.
	Next string `json:"next,omitempty"`
	// Damage at the target that may hide further backups; absent if the list is complete.
	Incomplete string `json:"incomplete,omitempty"`
}

// DataBackupFilter selects backups of data. Its zero value selects all.
type DataBackupFilter struct {
	Item   string // see [DataBackup.Matches]
	Newest bool   // only the newest backup of each item

	AsOf time.Time // only the backups up to this time; zero: all
}

// Select returns the backups that match a filter.
func (l *DataBackups) Select(f DataBackupFilter) *DataBackups {
	out := &DataBackups{Items: []DataBackup{}, Incomplete: l.Incomplete}
	var previous *DataBackup
	for i := range l.Items {
		b := &l.Items[i]
		if !f.AsOf.IsZero() && b.Time.After(f.AsOf) {
			continue
		}
		isNewest := previous == nil || !b.sameItem(previous)
		previous = b
		if (f.Item == "" || b.Matches(f.Item)) && (isNewest || !f.Newest) {
			out.Items = append(out.Items, *b)
		}
	}
	return out
}

func (b *DataBackup) sameItem(other *DataBackup) bool {
	return b.Kind == other.Kind && b.Item == other.Item
}

// Matches reports whether ref is the start of the backup's ID, or its item's name or UUID, with or without KIND/.
func (b *DataBackup) Matches(ref string) bool {
	name := strings.TrimPrefix(ref, b.Kind+"/")
	return name != "" && (name == b.Name || name == b.Item) || len(ref) >= 8 && strings.HasPrefix(b.ID, ref)
}

// Find returns the newest backup that matches ref. All matches must be of one item.
func (l *DataBackups) Find(ref string) (*DataBackup, error) {
	i := slices.IndexFunc(l.Items, func(b DataBackup) bool { return b.Matches(ref) })
	if i < 0 {
		return nil, NotFound.Errorf("cannot find backup %.80q: no backup has this ID or item", ref)
	}
	found := &l.Items[i]
	if slices.ContainsFunc(l.Items, func(b DataBackup) bool { return !b.sameItem(found) && b.Matches(ref) }) {
		return nil, Conflict.Errorf("cannot find backup %.80q: several items have had this name; use the ID of a "+
			"backup, as roost backup list %.80[1]q shows it", ref)
	}
	return found, nil
}

// UnsavedPart is a part of an item that no backup contains.
type UnsavedPart struct {
	Part string `json:"part"` // description of the part, such as "the ephemeral disk"
	Item string `json:"item"` // name of the item
}

// BackupJob is a run, a verification or a restore of backups of data.
type BackupJob struct {
	ID      string              `json:"id"`                // ID of the job
	By      string              `json:"by"`                // operator/NAME, or manager/backup for the schedule
	Backup  string              `json:"backup,omitempty"`  // the only backup to verify or to restore
	Sample  bool                `json:"sample,omitempty"`  // the job is the weekly test, which verifies one item
	Restore *DataRestoreRequest `json:"restore,omitempty"` // request of a restore, without its credentials

	State   State     `json:"state" enum:"running,done,failed"` // a job fails if any of its items does
	Step    string    `json:"step,omitempty"`                   // current activity
	Started time.Time `json:"started"`                          // time of the request
	Ended   time.Time `json:"ended,omitzero"`                   // absent while it runs

	Succeeded int      `json:"succeeded"`          // number of items
	Failed    int      `json:"failed"`             // number of items
	Failures  []string `json:"failures,omitempty"` // reasons for the first ten
	Notes     []string `json:"notes,omitempty"`    // up to ten remarks, such as items that were skipped
	Error     string   `json:"error,omitempty"`    // failure of the job itself, such as an unreachable target
	// Code of that failure, if programs can act on it.
	ErrorCode Code `json:"errorCode,omitempty"`

	// What a restore has not brought back: data, parts of an item, and workloads that do not run again. The job then
	// fails. Only the first 200 are listed.
	Missing      []MissingItem `json:"missing,omitempty"`
	MissingCount int           `json:"missingCount,omitempty"` // number of those, listed or not

	// Start of the incomplete run that this run completes. It saves only the items that have no backup since then.
	Completes time.Time `json:"completes,omitzero"`
	// The run deletes the backups that it cannot repair, because nothing expires while they remain.
	ForgetDamaged bool `json:"forgetDamaged,omitempty"`
	// Last item that a verification has checked, as KIND/UUID. After an interruption it continues with the next one.
	Checked string `json:"checked,omitempty"`
	// The restore has ended the site's wait for its data. After an interruption it only waits for the workloads.
	Released bool `json:"released,omitempty"`

	NotCancelable bool `json:"notCancelable,omitempty"` // the current step cannot be canceled
	// The job was canceled and has therefore failed, but its operation is still cleaning up.
	CleaningUp bool `json:"cleaningUp,omitempty"`
	// The items that a restore has begun to change, each with its state and the remedy if the job ends now. A job that
	// is canceled or ends early also lists them as missing.
	Unfinished []MissingItem `json:"unfinished,omitempty"`
}

// MissingItem is something that a restore has not brought back.
type MissingItem struct {
	Item   string `json:"item"`   // KIND/NAME of an item or a workload
	Reason string `json:"reason"` // why it is missing, and the next step
}

// DataBackupStatus is the status of the backups of data.
type DataBackupStatus struct {
	Target   string     `json:"target"`            // location, without credentials
	Since    time.Time  `json:"since"`             // time at which it became the target
	Created  bool       `json:"created,omitempty"` // the target has had a repository, so a missing one is an error
	Complete time.Time  `json:"complete,omitzero"` // start of the last run without any failure
	Failure  string     `json:"failure,omitempty"` // reason why the last run that has ended was not complete
	Run      *BackupJob `json:"run,omitempty"`     // last run of all items
	// Last run of the items that are saved more often than daily.
	Frequent *BackupJob `json:"frequent,omitempty"`
	// State of Object Lock; absent without the setting lockDays.
	Lock    *DataBackupLock `json:"lock,omitempty"`
	Verify  *BackupJob      `json:"verify,omitempty"`  // last verification
	Unsaved []string        `json:"unsaved,omitempty"` // data that the last run could not cover
	// The same data by part and item, without the last entry of unsaved if that only counts further data.
	UnsavedParts []UnsavedPart `json:"unsavedParts,omitempty"`
	ReadOnly     bool          `json:"readOnly,omitempty"`  // the target is read-only, as in the setting
	Tested       time.Time     `json:"tested,omitzero"`     // start of the last weekly test
	Recovered    int64         `json:"recovered,omitempty"` // last cephEmptied of the placement that was restored

	Pruned       time.Time `json:"pruned,omitzero"`        // time of the last attempt to delete the expired backups
	PruneFailure string    `json:"pruneFailure,omitempty"` // reason why it has failed

	// VerifyFailure is the reason why the last verification that has ended failed.
	VerifyFailure string `json:"verifyFailure,omitempty"`
}

// DataBackupLock is the state of the locks on the backups of data.
type DataBackupLock struct {
	Days     int       `json:"days"`              // the setting lockDays
	Extended time.Time `json:"extended,omitzero"` // time at which the site has last locked all objects
	Until    time.Time `json:"until,omitzero"`    // end of those locks, by the target's clock
	Failure  string    `json:"failure,omitempty"` // reason why the last attempt has failed
}

// BackupVerification is a request to read backups of data, and to check their content.
type BackupVerification struct {
	Backup string `json:"backup,omitempty"` // ID of a backup, or an item; the default is the newest of each item
}

// DataRestoreRequest is a request to restore data. It has either backup or all.
type DataRestoreRequest struct {
	Backup string `json:"backup,omitempty"` // ID of a backup, or an item for its newest one
	All    bool   `json:"all,omitempty"`    // restore each item whose data the site has lost, and change no other
	// Name of the new item. With replace it names an existing item. The default is the one that the backup is of, and
	// never another that has its name now.
	Name      string `json:"name,omitempty"`
	Replace   bool   `json:"replace,omitempty"`   // replace the data of an item, which must not be in use
	Disk      string `json:"disk,omitempty"`      // restore only this disk of a VM, as a volume
	NoNetwork bool   `json:"noNetwork,omitempty"` // create the VM without NICs
	// Virtual hardware of the new VM, instead of that which the backup has or suggests.
	Hardware VMHardware `json:"hardware,omitzero"`
	// Use the backups as they were at this time, even if somebody has deleted them from a locked bucket since.
	AsOf time.Time `json:"asOf,omitzero"`
	// Only check the request. The job in the response is not started, and its notes list what it would erase.
	DryRun bool `json:"dryRun,omitempty"`
	// Repository to read instead of that of backup.data, such as another site's. It is not stored, and never changed.
	From *DataRepository `json:"from,omitempty"`
}

// DataRepository is the location of backups of data, with their password.
type DataRepository struct {
	Target   spec.BackupTarget `json:"target"`             // directory, s3 or smb
	Password string            `json:"password,omitempty"` // password, as roost backup export --show-password prints it

	AsOf time.Time `json:"-"` // time of the state that this computer reads; zero: the present
}

// DataRestores lists the recent restores of data.
type DataRestores struct {
	Items []BackupJob `json:"items"` // the oldest first; they run in this order
}
