package openstack

// Files in the backup of a VM. frozen: backups contain them
const (
	DomainFile    = "libvirt.xml" // its definition in libvirt
	VariablesFile = "nvram.gz"    // its UEFI variables
)

// CaptureOrder is a request for snapshots of a VM's disks that are all of one instant.
type CaptureOrder struct {
	VM       string   `json:"vm"`       // UUID
	Images   []string `json:"images"`   // POOL/NAME
	Snapshot string   `json:"snapshot"` // name; it is never used again
}

// Capture is the result of a [CaptureOrder].
type Capture struct {
	Consistency string            `json:"consistency"`     // a value of [api.DataBackup.Consistency]
	Files       map[string][]byte `json:"files,omitempty"` // libvirt.xml, nvram.gz and tpm.gz, if the VM has them
}

// FirmwareFiles returns the names that [Capture.Files] can have.
func FirmwareFiles() []string { return []string{VariablesFile, "tpm.gz"} } // frozen: backups contain them

// RestoredKey returns the key in the metadata of a root disk for one of these files. Its value is in base64.
func RestoredKey(file string) string { return "roost.restored." + file } // frozen: Ceph stores it
