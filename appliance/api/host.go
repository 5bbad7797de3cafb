package api

import (
	"slices"
	"strings"
	"time"

	"roost/appliance/spec"
	"roost/images"
)

// Phase is how far a machine has come from being found to being part of the site. Phases only grow, except that an
// approval to reinstall leads from InService back to Approved.
type Phase string

// The phases of a host, in order.
const (
	Discovered Phase = "discovered" // it reported itself and waits for an operator
	Approved   Phase = "approved"   // an operator gave it a personality and a release; it has not fetched the grant yet
	Installing Phase = "installing" // it holds a certificate and writes its disk
	Installed  Phase = "installed"  // its disk is written; the reboot from that disk is awaited
	InService  Phase = "in-service" // it joined from its own disk with its own certificate
)

// State is one word of the three host states of ITU-T X.731, or the state of an update.
type State string

// Administrative (what operators permit), operational (whether it can work) and availability (how well it does).
const (
	Locked    State = "locked"
	Unlocked  State = "unlocked"
	Disabled  State = "disabled"
	Enabled   State = "enabled"
	Offline   State = "offline"   // not heard of
	Online    State = "online"    // heard of, not in service
	Available State = "available" // in service, every gate holds
	Degraded  State = "degraded"  // in service and at work, but something needs attention
	Failed    State = "failed"    // in service, but a gate does not hold; Starting if that is a component that starts
)

// Personality is what a host does on the site.
type Personality string

// Personalities returns the names of all personalities.
func Personalities() []string {
	return []string{"controller", "worker", "storage", "all-in-one", "witness"}
}

// Validate checks p against the closed list of personalities.
func (p Personality) Validate() error {
	if known := Personalities(); !slices.Contains(known, string(p)) {
		return Invalid.Errorf("cannot use personality %q: want one of %s", p, strings.Join(known, ", "))
	}
	return nil
}

// RunsControlPlane reports whether hosts of this personality run the site's store and API.
func (p Personality) RunsControlPlane() bool { return p == "controller" || p == "all-in-one" }

// Witnesses reports whether a host of this personality is to vote on the site's changes without being a controller.
// Its configuration may be nil.
func (p Personality) Witnesses(c *spec.Config) bool {
	return p == "witness" || !p.RunsControlPlane() && c != nil && c.Vote
}

// RunsWorkloads reports whether virtual machines run on hosts of this personality.
func (p Personality) RunsWorkloads() bool { return p == "worker" || p == "all-in-one" }

// Host is the site's record of one machine. The full hardware description is stored separately as its [Inventory].
//
// The record has a section for each manager. Sections with several fields are embedded, so the JSON is flat.
type Host struct {
	Schema   int    `json:"schema"`             // always 1
	ID       string `json:"id"`                 // lower-case UUID, assigned at discovery and never reused
	Name     string `json:"name"`               // DNS label, unique within the site
	Revision int64  `json:"revision,omitempty"` // store revision of the last change

	Phase Phase `json:"phase"` // lifecycle phase
	// Personality is empty until approval, unless the machine is a former host of the site.
	Personality Personality `json:"personality,omitempty"`
	// Later marks an additional controller, which does not run the components' control planes.
	Later bool `json:"later,omitempty"`

	HostStatus
	HostAdmission
	HostHardware
	ConfigStatus

	Software   Software    `json:"software"`             // running release, target release and update progress
	Components []Component `json:"components,omitempty"` // status of the cloud components that the host runs
}

// HostStatus is the host manager's section of a [Host]: its states, its current boot and pending requests.
type HostStatus struct {
	Administrative State  `json:"administrative"`   // locked or unlocked
	Operational    State  `json:"operational"`      // enabled or disabled
	Availability   State  `json:"availability"`     // ITU-T X.731 availability status
	Reason         string `json:"reason,omitempty"` // one sentence: why the host is unavailable or waiting

	Active bool `json:"active,omitempty"` // the host is the active controller; computed on read

	Addresses  []string    `json:"addresses,omitempty"`  // IP addresses
	Origin     string      `json:"origin,omitempty"`     // source of the current boot: disk, network, iso, container
	SecureBoot string      `json:"secureBoot,omitempty"` // enabled, disabled, setup, unsupported
	BootID     string      `json:"bootID,omitempty"`     // boot ID of the running kernel
	Boots      []time.Time `json:"boots,omitempty"`      // times of the last three unplanned restarts

	// PublicKey is the node key in PKIX form. Only controllers that can read encrypted records report it.
	PublicKey []byte    `json:"publicKey,omitempty"`
	Vitals    *Vitals   `json:"vitals,omitempty"`   // memory use and boot times; updated together with LastSeen
	Findings  []Finding `json:"findings,omitempty"` // failed health gates, failed units and disk problems

	Stop    *Stop    `json:"stop,omitempty"`    // current impact of a restart; nil if the release does not report it
	Restart *Restart `json:"restart,omitempty"` // pending restart or shutdown request
	Lock    *Lock    `json:"lock,omitempty"`    // administrative lock; nil if workloads may run

	Supports []string `json:"supports,omitempty"` // features of the running release, such as lock and shutdown

	LastSeen time.Time `json:"lastSeen"` // updated with every change, and otherwise every 30 seconds
}

// HostAdmission is the enrollment manager's section of a [Host]: how the machine is identified and was approved.
type HostAdmission struct {
	Fingerprint images.Digest `json:"fingerprint"`       // SHA-256 of the node's PKIX public key
	UUID        string        `json:"uuid,omitempty"`    // SMBIOS system UUID; missing or duplicated on some boards
	BootMAC     string        `json:"bootMAC,omitempty"` // MAC address of the boot interface
	// Rivals lists the IDs of live hosts that claim the same UUID or MAC address with a different key.
	Rivals    []string  `json:"rivals,omitempty"`
	Disk      string    `json:"disk,omitempty"`     // install target: a /dev path or a stable ID from the inventory
	Approval  *Approval `json:"approval,omitempty"` // most recent approval
	FirstSeen time.Time `json:"firstSeen"`          // time of discovery
}

// HostHardware is the section of a [Host] that summarizes its [Inventory].
type HostHardware struct {
	Serial     string   `json:"serial,omitempty"`     // SMBIOS system serial number
	Product    string   `json:"product,omitempty"`    // SMBIOS vendor and product name
	MACs       []string `json:"macs"`                 // MAC addresses, lower case and sorted
	Processors int      `json:"processors,omitempty"` // logical CPUs
	Memory     int64    `json:"memory,omitempty"`     // memory size in bytes
	Storage    int64    `json:"storage,omitempty"`    // total size in bytes of the disks that are valid install targets
}

// ConfigStatus is the configuration manager's section of a [Host] and a [Report].
type ConfigStatus struct {
	Config int64 `json:"config,omitempty"` // revision of the committed configuration
	// ConfigError explains why the latest configuration is not applied, or only in part. Reason repeats it for earlier
	// releases.
	ConfigError string `json:"configError,omitempty"`
}

// IsFormer reports whether the machine waits to be taken back: it was a host of the site that a backup was restored to.
func (h *Host) IsFormer() bool { return h.Phase == Discovered && h.Personality != "" }

// HoldsComponents reports whether the host runs the control planes of the site's components, such as Kubernetes. They
// stay on one controller; the others run the site's own control plane only.
func (h *Host) HoldsComponents() bool { return h.Personality.RunsControlPlane() && !h.Later }

// Vitals is what a boot of a machine cost. Zero is unknown.
type Vitals struct {
	// resident memory of roostd in bytes, on a controller with the control plane's
	Daemon int64 `json:"daemon,omitempty"`
	// memory in use on the machine in bytes, all that is not available for programs
	Used int64 `json:"used,omitempty"`
	Peak int64 `json:"peak,omitempty"` // the most of it that the daemon has seen in this boot
	// Boot phases in milliseconds. Firmware and loader are as the firmware's clock has them.
	Firmware  int64 `json:"firmware,omitempty"`  // until the boot loader
	Loader    int64 `json:"loader,omitempty"`    // until the kernel
	Kernel    int64 `json:"kernel,omitempty"`    // until the initrd's first program
	Initrd    int64 `json:"initrd,omitempty"`    // until systemd
	Userspace int64 `json:"userspace,omitempty"` // until every unit is up
}

// KeptState is the copy of components' state that a host took before a new release could change it.
type KeptState struct {
	Before      images.Version `json:"before,omitempty"`      // the release that may have changed the state since
	Directories []string       `json:"directories,omitempty"` // that a return restores
	Bytes       int64          `json:"bytes,omitempty"`
	Seconds     int            `json:"seconds,omitempty"` // that the boot took longer for it
	Time        time.Time      `json:"time,omitzero"`     // of which the copy is
	Returned    time.Time      `json:"returned,omitzero"` // when it was put back, should it have been
	Trouble     string         `json:"trouble,omitempty"` // why it could not be taken or put back
}

// Failure is the evidence of a release that did not hold on a host.
type Failure struct {
	Release images.Digest  `json:"release"` // manifest digest
	Version images.Version `json:"version,omitempty"`
	// name of the gate that did not pass; empty when the kernel never spoke
	Gate   string    `json:"gate,omitempty"`
	Reason string    `json:"reason"`           // one sentence
	Log    []string  `json:"log,omitempty"`    // last lines of the failed boot, oldest first
	Source string    `json:"source,omitempty"` // where Log was found: journal, pstore
	Time   time.Time `json:"time"`
}

// Approval is an operator's decision to admit a machine, and the body of POST /v1/hosts/{host}/approve. For one that
// was a host of the site before, it can be empty: that one is taken back as it is.
type Approval struct {
	Personality Personality `json:"personality"`
	Name        string      `json:"name,omitempty"` // keep the host's name when empty
	// must equal the host's when given; required when it has rivals
	Fingerprint images.Digest   `json:"fingerprint,omitempty"`
	Release     images.Digest   `json:"release,omitempty"`   // the site's current release when empty
	Disk        string          `json:"disk,omitempty"`      // the smallest sufficient disk when empty
	Wipe        bool            `json:"wipe,omitempty"`      // the disk may hold something
	Vote        bool            `json:"vote,omitempty"`      // see spec.Config
	Resources   *spec.Resources `json:"resources,omitempty"` // those of the site's configuration when nil
	Authority   string          `json:"authority,omitempty"` // PEM: answer to the AuthorityRequest of a controller
	By          string          `json:"by,omitempty"`        // set by the server
	Time        time.Time       `json:"time,omitzero"`       // set by the server
}

// Validate checks what can be checked without the host: the personality, the resources, and the name, which must be one
// DNS label so that it can be a host name and part of a file name.
func (a *Approval) Validate() error {
	if err := a.Personality.Validate(); err != nil {
		return err
	}
	if a.Vote && a.Personality.RunsControlPlane() {
		return Invalid.Errorf("cannot approve a controller with --vote: the site gives controllers their votes")
	}
	if a.Resources != nil {
		if err := a.Resources.Validate(); err != nil {
			return Invalid.Wrap(err)
		}
	}
	return Invalid.Wrap(spec.CheckName(a.Name))
}
