package api

// DiskUsage lists what uses the state partition of a host, which is the writable part of its system disk.
type DiskUsage struct {
	Size      int64 `json:"size"`      // size of the file system in bytes
	Used      int64 `json:"used"`      // bytes in use
	Available int64 `json:"available"` // bytes that services can still write
	// The largest users, and those with the most files, in the order of their size. Their sum is the space in use.
	Items []DiskUser `json:"items"`
	Files []DiskFile `json:"files,omitempty"` // the largest files
	Notes []string   `json:"notes,omitempty"` // reasons why the result is incomplete
}

// DiskUser is a workload or a part of the platform that uses space.
type DiskUser struct {
	// Kind of the user; other stands for a directory or for the sum of the smaller users, and unaccounted for space
	// that no file has.
	Kind string `json:"kind" enum:"pod,vm,volume,images,releases,logs,backups,platform,other,unaccounted"`
	// Name, such as NAMESPACE/NAME for a pod.
	Name   string `json:"name"`
	Bytes  int64  `json:"bytes"`            // allocated bytes
	Files  int64  `json:"files"`            // number of files and directories
	Remedy string `json:"remedy,omitempty"` // how to free the space
}

// DiskFile is a file on a host.
type DiskFile struct {
	Path  string `json:"path"`  // absolute path
	Bytes int64  `json:"bytes"` // allocated bytes
}
