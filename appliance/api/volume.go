package api

import "time"

// VolumeRepair is the repair of the file system of a pod's or service group's volume.
type VolumeRepair struct {
	Volume   string    `json:"volume"`                           // RBD image, as POOL/IMAGE
	Snapshot string    `json:"snapshot"`                         // name of the snapshot that is taken before any change
	Host     string    `json:"host"`                             // ID of the host that runs the repair
	HostName string    `json:"hostName"`                         // name of that host
	State    State     `json:"state" enum:"running,done,failed"` // progress of the repair
	Started  time.Time `json:"started"`                          // time of the request
	Ended    time.Time `json:"ended,omitzero"`                   // time at which it ended
	Output   string    `json:"output,omitempty"`                 // last 4 KiB of the output of e2fsck or xfs_repair
	Error    string    `json:"error,omitempty"`                  // why it failed
}

// Is reports whether both describe the same repair. Either may be nil.
func (r *VolumeRepair) Is(other *VolumeRepair) bool {
	return r != nil && other != nil && r.Volume == other.Volume && r.Snapshot == other.Snapshot
}

// VolumeRepairs is the recent repairs of volumes.
type VolumeRepairs struct {
	Items []VolumeRepair `json:"items"` // oldest first
}
