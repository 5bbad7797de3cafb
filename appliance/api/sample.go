package api

// VMSample is one measurement of a running VM by its hypervisor. The site keeps only the last one, in memory. Its
// counters begin when QEMU starts on that host.
type VMSample struct {
	Name    string `json:"name"`              // name of the VM at its last start
	Project string `json:"project,omitempty"` // name of its project
	Uptime  int64  `json:"uptime,omitempty"`  // seconds since QEMU started
	// The guest has booted in this process of QEMU. It is false after a live migration, or a resume from a file.
	Booted bool `json:"booted,omitempty"`

	CPUs       int     `json:"cpus,omitempty"`       // virtual CPUs
	CPUSeconds float64 `json:"cpuSeconds,omitempty"` // CPU time, including that of QEMU's own threads
	Memory     int64   `json:"memory,omitempty"`     // bytes of memory
	// Bytes of memory in use according to the guest's balloon driver, or else those that QEMU occupies.
	MemoryUsed int64 `json:"memoryUsed,omitempty"`

	Disks []DiskSample `json:"disks,omitempty"` // disks that could be measured
	NICs  []NICSample  `json:"nics,omitempty"`  // NICs that could be measured
}

// MaxSampledDevices limits the disks, and the NICs, of a [VMSample].
const MaxSampledDevices = 12

// DiskSample has the counters of one disk of a VM.
type DiskSample struct {
	Name    string `json:"name"`    // name of the disk, such as sda
	Size    uint64 `json:"size"`    // size in bytes
	Read    uint64 `json:"read"`    // bytes that the guest has read
	Written uint64 `json:"written"` // bytes that the guest has written
}

// NICSample has the counters of one NIC of a VM.
type NICSample struct {
	MAC       string      `json:"mac"`             // MAC address
	Interface string      `json:"interface"`       // name of its device on the host
	Model     string      `json:"model,omitempty"` // hardware that the guest sees, such as virtio
	Sent      NICCounters `json:"sent"`            // traffic from the guest
	Received  NICCounters `json:"received"`        // traffic to the guest
}

// ClusterSample has the last observations of the clusters that a host coordinates. The site keeps only the last one, in
// memory.
type ClusterSample struct {
	Ceph   *CephSample   `json:"ceph,omitempty"`   // absent without a recent status of Ceph
	Pods   []PodsSample  `json:"pods,omitempty"`   // pods by workload; absent without a recent list
	Claims []ClaimSample `json:"claims,omitempty"` // mounted claims, the fullest first
}

// MaxSampledObjects limits each list of a [ClusterSample].
const MaxSampledObjects = 500

// CephSample is a summary of ceph status.
type CephSample struct {
	Health string            `json:"health"`           // HEALTH_OK, HEALTH_WARN or HEALTH_ERR
	Checks map[string]string `json:"checks,omitempty"` // severities of the failing health checks, by their codes

	OSDs   int `json:"osds"`   // number of OSDs
	OSDsUp int `json:"osdsUp"` // number of OSDs that are up
	OSDsIn int `json:"osdsIn"` // number of OSDs that are in

	PGs       int `json:"pgs"`       // number of placement groups
	PGsActive int `json:"pgsActive"` // number of placement groups that serve requests
	PGsClean  int `json:"pgsClean"`  // number of placement groups with all their replicas in place

	RawSize float64 `json:"rawSize"` // bytes of all OSDs
	RawUsed float64 `json:"rawUsed"` // bytes that all replicas occupy
}

// PodsSample summarizes the pods of one workload. Without a namespace, it has those of the workloads beyond the limit.
type PodsSample struct {
	Namespace string         `json:"namespace,omitempty"` // namespace of the pods
	Workload  string         `json:"workload,omitempty"`  // name of their Deployment or other owner, or of the pod
	Phases    map[string]int `json:"phases"`              // number of pods by phase
	Ready     int            `json:"ready,omitempty"`     // number of pods that are ready
	Restarts  int            `json:"restarts,omitempty"`  // restarts of all their containers
}

// ClaimSample is the usage of the file system of a persistent volume claim.
type ClaimSample struct {
	Namespace string  `json:"namespace"` // namespace of the claim
	Name      string  `json:"name"`      // name of the claim
	Used      float64 `json:"used"`      // bytes in use
	Available float64 `json:"available"` // bytes that pods can still write
}
