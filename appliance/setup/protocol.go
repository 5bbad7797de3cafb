// Package setup installs the first controller of a site from a medium: a USB stick or a virtual CD.
//
// The machine listens ([Server]) and the operator dials ([Client]), directly or through a hub. The operator reads the
// machine's description, and sends a grant that the site's root key has signed. No boot server and no store are
// involved, so this works from any computer. Package live runs the server on a machine.
//
// A machine identifies itself with its machine key, whose [Fingerprint] is on its screen. The key survives a power
// cut, so an approval of the machine does too. It is not the host's key, and is deleted at the first boot from the
// disk.
//
// Promises: a machine accepts only the operator that its [Settings] name or, without any, the one who has the [Code] on
// its screen. Both ends authenticate each other inside a call, so a hub can replace neither. A medium never has a key
// of a host.
//
// Rejected: an answer file that installs at boot (a forgotten medium would erase disks); the machine's key on the
// medium (a CD is read-only, and a copy of a stick would be the same machine).
package setup

import (
	"time"

	"roost/appliance/api"
	"roost/images"
)

const (
	machinePath      = "/v1/setup/machine"
	installationPath = "/v1/setup/installation"
	codeHeader       = "Roost-Code"
	commonName       = "waiting machine" // frozen: in the certificate of a server

	// MaxBackup is the size limit of the backup in a [Request], in bytes.
	MaxBackup = 256 << 20
)

// Machine is the description of a waiting machine.
type Machine struct {
	Enrollment api.Enrollment `json:"enrollment"` // its inventory does not have the medium
	Release    api.Release    `json:"release"`    // release on the medium
	Needs      images.Needs   `json:"needs"`      // needs of that release
	// Contents lists what each disk holds, by its path. It omits this machine's own interrupted installation.
	Contents    map[string][]string `json:"contents,omitempty"`
	Uplinks     []Uplink            `json:"uplinks,omitempty"`     // NICs with a link; the best is first
	DNS         []string            `json:"dns,omitempty"`         // name servers in use
	Time        time.Time           `json:"time"`                  // time by its clock
	Root        images.Digest       `json:"root,omitempty"`        // see [Settings.Pin]
	Controllers []string            `json:"controllers,omitempty"` // controllers on the medium
	Proof       []byte              `json:"proof,omitempty"`       // see [Settings.Proof]
}

// Uplink is a NIC with a link.
type Uplink struct {
	Name      string   `json:"name"`
	MAC       string   `json:"mac"`
	Addresses []string `json:"addresses,omitempty"` // global ones with prefix length, IPv4 first
	Gateway   string   `json:"gateway,omitempty"`   // gateway in the family of the first address
}

// Request starts an installation.
type Request struct {
	Grant *api.Grant `json:"grant"`
	// Version is that of the granted release. The machine verifies it, because a hub may have named the digest.
	Version images.Version `json:"version"`
	Backup  []byte         `json:"backup,omitempty"` // backup for a restore; encrypted for the machine's node key
}

// State is the state of a machine.
type State string

// The states of a machine. It accepts a request in the first three.
const (
	Waiting    State = "waiting"
	Occupied   State = "occupied" // its disk has an installation, which it is about to boot
	Failed     State = "failed"
	Installing State = "installing"
	Installed  State = "installed"
)

// Status is the progress of a machine.
type Status struct {
	State  State  `json:"state"`
	Host   string `json:"host,omitempty"`   // host ID in the last request of this boot
	Detail string `json:"detail,omitempty"` // the present step, the cause of a failure, or advice
}
