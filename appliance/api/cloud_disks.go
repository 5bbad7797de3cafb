package api

// LocalDisks describes the disks of VMs that a hypervisor has yet to move to Ceph.
type LocalDisks struct {
	Count int   `json:"count"` // number of disks
	Bytes int64 `json:"bytes"` // upper bound of their data, including that of their images, rounded up to GiB
	// Why they cannot move now, and what helps.
	Blocker string `json:"blocker,omitempty"`
}

// DiskForecast is the space and time that a host needs to move its local disks to Ceph.
type DiskForecast struct {
	Disks int   `json:"disks"` // number of disks
	Bytes int64 `json:"bytes"` // upper bound of their data
	// Bytes of data that Ceph can take, with all replicas, before a host is 80 % full.
	Free int64 `json:"free"`
	// Duration of the copy at 100 MB/s, during which the host's VMs are down.
	Seconds int64 `json:"seconds"`
}
