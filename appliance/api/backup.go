package api

import (
	"time"

	"roost/images"
)

// SiteStatus summarizes the redundancy of a site: its services, store, backups and alarm receivers.
type SiteStatus struct {
	Site  string       `json:"site"`            // name of the site
	Store *StoreStatus `json:"store,omitempty"` // members of the store
	// Single points of failure, such as "kubernetes on controller-0".
	SinglePoints []string        `json:"single,omitempty"`
	Backup       BackupStatus    `json:"backup"`              // status of backups
	Restored     *Restoration    `json:"restored,omitempty"`  // most recent restore, if any
	Receivers    *ReceiverStatus `json:"receivers,omitempty"` // number of alarm receivers

	// Those single points of failure that are releases which only one controller has.
	Unreplicated []string `json:"unreplicated,omitempty"`

	SiteServices
	Fencing []HostFencing `json:"fencing,omitempty"` // how each host would be fenced
	UPS     *UPSStatus    `json:"ups,omitempty"`     // state of the UPS; absent without the setting ups

	// The responding controller has no quorum, so the status may be out of date.
	Stale bool `json:"stale,omitempty"`
}

// BackupStatus describes the backups of a site's store.
type BackupStatus struct {
	Kept      int            `json:"kept"`              // number of backups on the controller
	Newest    time.Time      `json:"newest,omitzero"`   // time of the newest backup
	LastError string         `json:"trouble,omitempty"` // error of the last backup, if it failed
	Offsite   *OffsiteBackup `json:"outside,omitempty"` // newest backup that left the controller, if any

	Target      string `json:"target,omitempty"`        // configured backup target outside the site
	TargetError string `json:"targetTrouble,omitempty"` // error of the last upload to the target, if it failed
	// Time of the newest backup that has reached this target; absent if none has.
	Uploaded time.Time `json:"uploaded,omitzero"`

	// Dump of OpenStack's databases that backups contain. It is empty if there is none, and absent without OpenStack.
	OpenStack      *CloudDump `json:"openstack,omitempty"`
	OpenStackError string     `json:"openstackError,omitempty"` // why the last backup has no new dump

	Data *DataBackupSummary `json:"data,omitempty"` // backups of data; absent without the setting backup.data

	DataTarget string             `json:"dataTarget,omitempty"` // location of backup.data
	Kit        *RecoveryKitStatus `json:"kit,omitempty"`        // absent without a target, and before the first kit
}

// DataBackupSummary is the age of a site's backups of data.
type DataBackupSummary struct {
	Complete time.Time `json:"complete,omitzero"` // start of the last run without any failure; absent if there is none
}

// CloudDump describes a dump of OpenStack's databases.
type CloudDump struct {
	Time   time.Time      `json:"time,omitzero"`    // time at which it was started
	Series images.Version `json:"series,omitempty"` // series of OpenStack
	Size   int64          `json:"size,omitempty"`   // compressed size in bytes
}

// CloudRestoration describes a restore of OpenStack's databases from a backup.
type CloudRestoration struct {
	ID   string    `json:"id,omitempty"` // ID of the restore in the placement; absent in a plan
	From CloudDump `json:"from"`         // dump in the backup

	Changes   []CloudChange `json:"changes,omitempty"`   // changes since the dump; only in a plan
	ListError string        `json:"listError,omitempty"` // why a plan cannot list the changes
}

// OffsiteBackup is a backup that survives the loss of the controller.
type OffsiteBackup struct {
	Time  time.Time `json:"time"`  // time of the backup
	Where string    `json:"where"` // the operator who downloaded it, or the target
}

// Restoration describes a restore of the site. Changes made between the backup and the restore are lost.
type Restoration struct {
	Time     time.Time `json:"time"`             // time of the restore
	From     time.Time `json:"from"`             // time of the backup
	Revision int64     `json:"revision"`         // store revision of the backup
	By       string    `json:"by"`               // operator/NAME, or manager/site for an automatic restore
	Reason   string    `json:"reason,omitempty"` // cause of an automatic restore
	// Differences from the previous state. If that state was lost, the operators and hosts that have access again. The
	// site status omits changes of settings.
	Changes []RestoreChange `json:"changes,omitempty"`
}

// BackupKeyHeader carries the key of an uploaded backup that the controller cannot decrypt with its own key.
const BackupKeyHeader = "Roost-Backup-Key"
