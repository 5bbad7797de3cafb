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

// Host is one machine as the site knows it. Its hardware in full is its [Inventory], kept beside it.
type Host struct {
	Schema   int    `json:"schema"` // 1
	ID       string `json:"id"`     // lower-case UUID given at first sight, never reused
	Name     string `json:"name"`   // unique on the site; a DNS label
	Revision int64  `json:"revision,omitempty"`

	Phase Phase `json:"phase"`
	// empty until approved, unless it was a host of the site before
	Personality Personality `json:"personality,omitempty"`
	// a controller that does not run the components' control planes
	Later          bool   `json:"later,omitempty"`
	Administrative State  `json:"administrative"`
	Operational    State  `json:"operational"`
	Availability   State  `json:"availability"`
	Reason         string `json:"reason,omitempty"` // why it is not available, or what it waits for; one sentence

	Fingerprint images.Digest `json:"fingerprint"` // of the node key: SHA-256 of its PKIX public key
	// of the node, PKIX; of controllers that read encrypted records
	PublicKey []byte   `json:"publicKey,omitempty"`
	UUID      string   `json:"uuid,omitempty"`   // SMBIOS system UUID; may be shared or absent on poor boards
	Serial    string   `json:"serial,omitempty"` // SMBIOS system serial
	Product   string   `json:"product,omitempty"`
	MACs      []string `json:"macs"` // lower case, sorted; the boot interface is BootMAC
	BootMAC   string   `json:"bootMAC,omitempty"`
	// ids of live hosts that claim the same UUID or MAC with another key
	Rivals     []string    `json:"rivals,omitempty"`
	Addresses  []string    `json:"addresses,omitempty"`
	Origin     string      `json:"origin,omitempty"`     // of the running boot: disk, network, iso, container
	SecureBoot string      `json:"secureBoot,omitempty"` // enabled, disabled, setup, unsupported
	BootID     string      `json:"bootID,omitempty"`     // of the running kernel
	Boots      []time.Time `json:"boots,omitempty"`      // the last three restarts that nobody asked for
	Config     int64       `json:"config,omitempty"`     // revision of the configuration that it uses

	ConfigError string `json:"configError,omitempty"` // why it does not use its newest configuration, or not all of it
	Active      bool   `json:"active,omitempty"`      // it is the active controller; set when it is read

	Processors int    `json:"processors,omitempty"` // logical CPUs
	Memory     int64  `json:"memory,omitempty"`     // bytes
	Storage    int64  `json:"storage,omitempty"`    // bytes of all disks that can be installed to
	Disk       string `json:"disk,omitempty"`       // install target: a /dev path or a stable id from the inventory

	Vitals *Vitals `json:"vitals,omitempty"` // as last written with LastSeen

	Approval *Approval `json:"approval,omitempty"` // the last one
	Software Software  `json:"software"`

	Components []Component `json:"components,omitempty"` // of the site's cloud that this host runs, and how far each is

	Findings []Finding `json:"findings,omitempty"` // failed gates and units, and disks in trouble

	Stop    *Stop    `json:"stop,omitempty"`    // what a restart means now; nil: the release that it runs does not say
	Restart *Restart `json:"restart,omitempty"` // a requested restart or shutdown, until the host has done it
	Lock    *Lock    `json:"lock,omitempty"`    // nil: loads may run

	Supports []string `json:"supports,omitempty"` // requests that its release knows: lock, shutdown

	FirstSeen time.Time `json:"firstSeen"`
	LastSeen  time.Time `json:"lastSeen"` // coarse: rewritten when anything changes, else every half minute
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

// Software is what a host runs and what it was asked to run.
type Software struct {
	Running  *Release `json:"running,omitempty"`  // as the host reports it
	Fallback *Release `json:"fallback,omitempty"` // what the other slot holds, if it is bootable
	Slot     string   `json:"slot,omitempty"`     // a or b
	Trial    bool     `json:"trial,omitempty"`    // the running boot is not committed yet

	Wanted  *Release `json:"wanted,omitempty"`  // the target; nil: stay with what runs
	Force   bool     `json:"force,omitempty"`   // the wanted release may be older
	Attempt string   `json:"attempt,omitempty"` // names the target; one set again gets another name
	// the wanted release may be of another recipe
	ChangeRecipe bool `json:"changeRecipe,omitempty"`
	// id of a requested rollback, until the host reports it as handled
	Rollback string `json:"rollback,omitempty"`
	// failures an operator cleared, until the host no longer reports them
	Cleared []images.Digest `json:"cleared,omitempty"`

	// the last target that the host acted on; the fields below are its result
	Attempted string `json:"attempted,omitempty"`

	// of the update engine, see package updater; or "refused", when it did not begin
	Phase    string    `json:"phase,omitempty"`
	Progress int       `json:"progress,omitempty"` // percent of the phase
	Error    string    `json:"error,omitempty"`    // why the phase does not move
	Failures []Failure `json:"failures,omitempty"` // releases this host refuses until cleared, newest first

	// bytes of the wanted release that were downloaded and unpacked, in whole MiB
	Written int64 `json:"written,omitempty"`

	Kept *KeptState `json:"kept,omitempty"` // what a return to the release before would find again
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

// Refuses reports whether the host will not take the release until an operator clears it.
func (s *Software) Refuses(release images.Digest) bool {
	return slices.ContainsFunc(s.Failures, func(f Failure) bool { return f.Release == release })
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
