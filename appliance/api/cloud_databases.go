package api

import "roost/images"

// CloudDatabases is the part of a [Placement] for the databases of OpenStack's control plane. The databases themselves
// record their series and their last restore, and the site copies both from the host that has them.
type CloudDatabases struct {
	Series   images.Version `json:"series,omitempty"`   // series of OpenStack that has last committed its schemas
	Snapshot images.Version `json:"snapshot,omitempty"` // series of the snapshot on their volume
	// Controller that takes the control plane during its trial, to test its release with the site's data.
	Trial    CloudTrial   `json:"trial,omitzero"`
	Restore  CloudRestore `json:"restore,omitzero"`   // restore that is in progress, or has failed
	Restored string       `json:"restored,omitempty"` // ID of the last restore that completed
}

// CloudTrial is the test of a release with OpenStack's control plane.
type CloudTrial struct {
	Host   string `json:"host,omitempty"`   // host ID
	Failed bool   `json:"failed,omitempty"` // the control plane did not start there, and returns to another controller
}

// CloudRestore is an order to replace OpenStack's databases.
type CloudRestore struct {
	ID string `json:"id,omitempty"` // unique ID
	// Origin of the data: the dump in a backup, or the snapshot from before the last change of series.
	From string `json:"from,omitempty" enum:"dump,snapshot"`
	// Keep the databases if they exist, because they are newer than any backup.
	IfMissing bool   `json:"ifMissing,omitempty"`
	Error     string `json:"error,omitempty"` // why it has failed; the databases are then unchanged
}

// Origins of a restore.
const (
	FromDump     = "dump"
	FromSnapshot = "snapshot"
)

// Pending reports whether the restore is ordered and has not ended.
func (r CloudRestore) Pending() bool { return r.ID != "" && r.Error == "" }

// CloudChange is a resource of OpenStack that a restore or an undo affects.
type CloudChange struct {
	Kind string `json:"kind"`           // such as vm, volume, port, image, network or project
	ID   string `json:"id"`             // ID in OpenStack
	Name string `json:"name,omitempty"` // name in OpenStack
	// What has happened since: OpenStack forgets a created resource, and lists a deleted one again without its data.
	Change string `json:"change" enum:"created,deleted"`
}
