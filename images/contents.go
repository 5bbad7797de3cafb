package images

import "fmt"

// Contents lists the components of a release, for operators and for the daemon. It is attached to the release next to
// the SBOM. The part that a running host needs is also in the image, at ComponentsPath.
type Contents struct {
	Schema     int         `json:"schema"` // 1
	Components []Component `json:"components"`
	Units      []string    `json:"units"`            // enabled, sorted
	Setuid     []Setuid    `json:"setuid,omitempty"` // programs that run with elevated privileges, sorted by path
	// Experimental names the distribution of the image, if Roost's support for it is experimental.
	Experimental string `json:"experimental,omitempty"`
}

// MediaTypeContents is the media type of Contents encoded as JSON.
const MediaTypeContents = "application/vnd.roost.contents.v1+json"

// ComponentsPath is the file in an image that lists its components as JSON.
const ComponentsPath = "/usr/lib/roost/components.json"

// TemplatesPath is the image directory that holds templates. The path of a template below it is the path to which the
// template is rendered at boot.
const TemplatesPath = "/usr/lib/roost/templates"

// ContainersPath is the directory of the image that holds OCI archives for the container runtime.
const ContainersPath = "/usr/lib/roost/containers"

// containerd writes the index of every archive to IndexIngest. If an import is interrupted there, containerd 2.3 keeps
// the data for a day, and fails each import with a shorter index. ctr cannot abort an ingest, so an import first
// commits it with "ctr content ingest", whose input must be a regular file such as IngestInput. The result is garbage
// collected.
const (
	IndexIngest = "tar-index.json"
	IngestInput = "/usr/lib/os-release"
)

// Component is a named part of an image.
type Component struct {
	Name       string     `json:"name"`
	Version    string     `json:"version,omitempty"`
	Packages   int        `json:"packages,omitempty"`   // number of distribution packages
	Size       int64      `json:"size,omitempty"`       // bytes of its files in the image
	Programs   []string   `json:"programs,omitempty"`   // programs compiled for it, as "NAME VERSION"
	Containers []string   `json:"containers,omitempty"` // container images that are preloaded into the runtime
	Units      []string   `json:"units,omitempty"`      // enabled units
	State      []StateDir `json:"state,omitempty"`
	Ports      []Port     `json:"ports,omitempty"`
}

// StateDir is a directory in /var that a component keeps state in.
type StateDir struct {
	Path     string `json:"path"`
	Rollback string `json:"rollback"` // "keep", "restore" (from the snapshot before the trial) or "drop"
}

// Port is a port or port range on which a component listens.
type Port struct {
	Number   int    `json:"port"`
	Last     int    `json:"last,omitempty"` // end of the range that starts at Number; 0 for a single port
	Protocol string `json:"protocol"`       // tcp, udp
	Unit     string `json:"unit,omitempty"`
	Local    bool   `json:"local,omitempty"` // the port listens on the loopback interface only
	From     string `json:"from,omitempty"`  // clients that the host firewall admits; empty: FromAny
}

// PortsPath is the file in an image that lists all ports of its recipe as JSON.
const PortsPath = "/usr/lib/roost/ports.json"

// Clients of a [Port]. All include the site's hosts, and all but FromHosts include its pods.
const (
	FromAny          = "any"
	FromHosts        = "hosts"
	FromPods         = "pods"
	FromSubnets      = "subnets"      // the site's internal networks
	FromManagement   = "management"   // the setting firewall.management
	FromStorage      = "storage"      // the setting firewall.storage
	FromProvisioning = "provisioning" // the subnet with that role, or any if there is none
)

// Range returns the first and the last port.
func (p Port) Range() (first, last int) { return p.Number, max(p.Number, p.Last) }

// String returns NUMBER/PROTOCOL, or FIRST-LAST/PROTOCOL.
func (p Port) String() string {
	if p.Last > p.Number {
		return fmt.Sprintf("%d-%d/%s", p.Number, p.Last, p.Protocol)
	}
	return fmt.Sprintf("%d/%s", p.Number, p.Protocol)
}

// Setuid is a program that is setuid or setgid, or has file capabilities.
type Setuid struct {
	Path string `json:"path"`
	Mode string `json:"mode"` // octal
	Cap  bool   `json:"capabilities,omitempty"`
}
