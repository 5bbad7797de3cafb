// Package health has the files through which the volume driver and the daemon of a host exchange the faults of volumes
// and their repairs.
//
// A fault expires unless the driver reports it again, because the driver does not learn that a volume which it could
// not mount has moved or was deleted.
package health

import (
	"encoding/json"
	"errors"
	"net/url"
	"os"
	"path/filepath"
	"time"

	"roost/appliance/api"
	"roost/appliance/linux"
	"roost/images/durable"
)

const (
	// ServiceDir has a mount of each volume of a service group.
	ServiceDir = "/run/roost/volumes/"
	// SnapshotPrefix begins the name of the snapshot of a repair.
	SnapshotPrefix = "roost-repair-" // frozen: stored in Ceph
	// MaxOutput is the number of bytes that a repair keeps of its program's output.
	MaxOutput = 4 << 10
)

// Files of a repair.
const (
	repairFile  = "repair.json"
	ConfigFile  = "ceph.conf"
	KeyringFile = "ceph.keyring"
)

// Kind is the alarm kind of a fault.
type Kind string

// Kinds of faults.
const (
	Damaged Kind = "volume-damaged" // the volume cannot be mounted without a repair
	Failed  Kind = "volume-failed"  // the volume is mounted, and returns errors
)

func (k Kind) lifetime() time.Duration {
	if k == Damaged {
		return 40 * time.Minute // a service group tries again after at most 30
	}
	return 5 * time.Minute // the kubelet checks a volume every one to two
}

// Fault is the fault of a volume on this host.
type Fault struct {
	Volume string    `json:"volume"` // POOL/IMAGE
	Kind   Kind      `json:"kind"`
	Cause  string    `json:"cause"`
	Time   time.Time `json:"time"`
}

// Repair is the current or last repair on this host.
type Repair struct {
	api.VolumeRepair
	User string `json:"user"` // Ceph user in [KeyringFile]
}

// Files are the files of the host whose root directory is Root; that is empty on a real host.
type Files struct{ Root string }

// Path returns the path of a file.
func (f Files) Path(name string) string {
	return filepath.Join(f.Root, "/run/roost/volume-health", name)
}

func faultFile(volume string, kind Kind) string {
	return url.PathEscape(volume) + "." + string(kind) + ".fault"
}

func (f Files) write(name string, value any) error {
	b, err := json.Marshal(value)
	return errors.Join(err, linux.Replace(f.Path(name), b, 0o600))
}

// Report records or renews a fault.
func (f Files) Report(fault Fault) error { return f.write(faultFile(fault.Volume, fault.Kind), fault) }

// Clear removes a fault, if it exists.
func (f Files) Clear(volume string, kind Kind) {
	_ = os.Remove(f.Path(faultFile(volume, kind))) // otherwise it expires
}

// Faults returns the faults that have not expired.
func (f Files) Faults(now time.Time) (list []Fault) {
	paths, _ := filepath.Glob(f.Path("*.fault")) // the pattern is valid
	for _, path := range paths {
		var fault Fault
		found, err := durable.ReadJSON(os.ReadFile, path, &fault)
		if found && err == nil && now.Sub(fault.Time).Abs() < fault.Kind.lifetime() {
			list = append(list, fault)
		}
	}
	return list
}

// Repair returns the repair, which is zero if there has been none in this boot.
func (f Files) Repair() (r Repair, err error) {
	_, err = durable.ReadJSON(os.ReadFile, f.Path(repairFile), &r)
	return r, err
}

// SetRepair writes the request of a repair, or its result.
func (f Files) SetRepair(r Repair) error { return f.write(repairFile, r) }
