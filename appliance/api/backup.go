package api

import "time"

// SiteStatus says how safe a site is.
type SiteStatus struct {
	Site  string       `json:"site"`
	Store *StoreStatus `json:"store,omitempty"` // its controllers; nil from a release before
	// what runs on one host only, and stops with it: kubernetes on controller-0
	Single []string     `json:"single,omitempty"`
	Backup BackupStatus `json:"backup"`
	// when the site was last restored; nil: never
	Restored *Restoration `json:"restored,omitempty"`
	// who is told of alarms; nil from a release before
	Receivers *ReceiverStatus `json:"receivers,omitempty"`
	// the controller that answers has no quorum; see [StaleHeader]
	Stale bool `json:"stale,omitempty"`
}

// BackupStatus says which copies of a site's store there are.
type BackupStatus struct {
	Kept    int       `json:"kept"` // copies on the controller
	Newest  time.Time `json:"newest,omitzero"`
	Trouble string    `json:"trouble,omitempty"` // why the last copy could not be made
	// the newest copy that left the controller; nil: none ever did
	Outside *OutsideBackup `json:"outside,omitempty"`

	Target        string `json:"target,omitempty"`        // outside the site, as its configuration says
	TargetTrouble string `json:"targetTrouble,omitempty"` // why the last copy did not get there
}

// OutsideBackup is a copy that survives the loss of the controller.
type OutsideBackup struct {
	Time  time.Time `json:"time"`
	Where string    `json:"where"` // who fetched it, or the target
}

// Restoration says from when a restored site is: what was changed between From and Time is lost.
type Restoration struct {
	Time     time.Time `json:"time"`
	From     time.Time `json:"from"`
	Revision int64     `json:"revision"` // of the store when the backup was made
	By       string    `json:"by"`       // operator/NAME, or manager/site when nobody asked for it
	Reason   string    `json:"reason,omitempty"`
	// compared with the state before; where that was lost, the operators and hosts that have access again. The site's
	// status omits changes of settings.
	Changes []RestoreChange `json:"changes,omitempty"`
}

// BackupKeyHeader carries the key of an uploaded backup that the controller cannot open by its own.
const BackupKeyHeader = "Roost-Backup-Key"
