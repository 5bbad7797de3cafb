package updater

import (
	"slices"
	"time"

	"roost/images"
	"roost/updater/boot"
	"roost/updater/slot"
)

// Phase is the phase of an update. Its values are stored and are part of the API.
type Phase string

// Phases. Each comment names the completed step and the next one.
const (
	Idle        Phase = "idle"         // no update yet
	Fetched     Phase = "fetched"      // the signature is verified and the release fits: write the slot
	Written     Phase = "written"      // the slot is written: verify it
	Verified    Phase = "verified"     // the slot is verified: record which gates pass
	Armed       Phase = "armed"        // arm the UKI for a trial boot, and reboot
	Trial       Phase = "trial"        // the new version runs: check the gates
	Healthy     Phase = "healthy"      // the gates pass: commit
	Committed   Phase = "committed"    // done
	RollingBack Phase = "rolling-back" // mark the version bad, and reboot
	Returned    Phase = "returned"     // the old version runs again: collect evidence and clean up
	RolledBack  Phase = "rolled-back"  // done, with evidence
	Failed      Phase = "failed"       // aborted before the trial; the old version still runs
)

// Busy reports whether an update is in progress.
func (p Phase) Busy() bool {
	return !slices.Contains([]Phase{Idle, Committed, RolledBack, Failed, ""}, p)
}

// Cause is the cause of a rollback.
type Cause string

// The causes.
const (
	CauseGate  Cause = "gate"  // a required gate did not pass in time
	CausePanic Cause = "panic" // all tries were used, and the kernel left a pstore record
	// all tries were used without a record: a hang, a reset or a very early panic
	CauseHang      Cause = "hang"
	CauseFirmware  Cause = "firmware"  // the firmware did not load the UKI
	CausePassed    Cause = "passed"    // the loader booted another version although tries were left
	CauseVanished  Cause = "vanished"  // the UKI is gone from the EFI system partition
	CauseRequested Cause = "requested" // an operator requested it
)

// State is the stored and reported state of the updater. The zero value is Idle.
type State struct {
	Phase  Phase           `json:"phase"`
	Since  time.Time       `json:"since"`            // time when the phase was entered
	Target *Target         `json:"target,omitempty"` // the release being installed or rolled back
	From   *slot.Installed `json:"from,omitempty"`   // the fallback release; nil if there is none
	Slot   slot.ID         `json:"slot,omitempty"`   // the target's slot; empty if only the UKI changes
	Boot   string          `json:"boot,omitempty"`   // kernel boot id in which the phase was entered
	// index of the boot option that booted the host before the update
	Option int `json:"option,omitempty"`

	Done bool `json:"done,omitempty"` // the UKI is armed (Armed) or marked bad (RollingBack); a reboot is next

	// the gates of the fallback release; nil if this updater did not install it
	FromGates []images.Gate `json:"fromGates,omitempty"`

	Before []Result  `json:"before,omitempty"` // gate results before arming
	Gates  []Result  `json:"gates,omitempty"`  // latest gate results during the trial
	Streak int       `json:"streak,omitempty"` // consecutive rounds that passed
	Starts int       `json:"starts,omitempty"` // boots of the target that reached the daemon
	Reason string    `json:"reason,omitempty"` // reason for Failed
	Left   *Evidence `json:"left,omitempty"`   // why the target was rolled back

	Retired string `json:"retired,omitempty"` // why the fallback release was removed; empty if it was not

	Refused []Refusal      `json:"refused,omitempty"` // the latest failed versions, until cleared
	Floor   images.Version `json:"floor,omitempty"`   // lower versions of the running recipe are always refused
	// the floors of recipes that the machine has left or tried to leave
	Floors map[string]images.Version `json:"floors,omitempty"`

	// bytes of the target that this process has downloaded and unpacked; only in Updater.Status
	Written int64 `json:"-"`
	// the phase is Armed, but the UKI is still being downloaded; only in Updater.Status
	Downloading bool `json:"-"`
	// bytes of the target that a delta saves; Step does not maintain it
	Saved int64 `json:"saved,omitempty"`
}

// GatesOf returns the health gates of the target or the fallback release, whichever has this root hash. It returns nil
// if they are not recorded.
func (s State) GatesOf(rootHash string) []images.Gate {
	switch {
	case s.Target != nil && s.Target.RootHash == rootHash:
		return s.Target.Gates
	case s.From != nil && s.From.RootHash == rootHash:
		return s.FromGates
	}
	return nil
}

// Target is the journal's record of the release being installed.
type Target struct {
	slot.Installed
	Reference string        `json:"reference"` // depot reference from the request
	Root      images.Part   `json:"root"`
	Verity    images.Part   `json:"verity"`
	Update    images.Update `json:"update"`
	Gates     []images.Gate `json:"gates,omitempty"`
}

// ukiOf returns the description of a release's UKI for package boot.
func ukiOf(i slot.Installed) boot.UKI {
	return boot.UKI{Base: i.File, Digest: i.UKI.Digest, Size: i.UKI.Size}
}

// Result is the result of one health gate.
type Result struct {
	Name   string `json:"name"`
	Passed bool   `json:"held"`
	Output string `json:"output,omitempty"` // last lines of output, for the operator
}

// Evidence documents why a release was rolled back.
type Evidence struct {
	Cause  Cause    `json:"cause"`
	Detail string   `json:"detail"`
	Gates  []Result `json:"gates,omitempty"`  // failed gates
	Boot   string   `json:"boot,omitempty"`   // kernel ID of the failed boot; empty if the daemon never started
	Tries  int      `json:"tries"`            // boot attempts used
	Log    []string `json:"log,omitempty"`    // last lines of the failed boot
	Pstore []string `json:"pstore,omitempty"` // pstore records of the kernel
}

// Refusal is a version that is not installed again until an operator clears it.
type Refusal struct {
	Manifest images.Digest  `json:"manifest"`
	Version  images.Version `json:"version"`
	Cause    Cause          `json:"cause"`
	At       time.Time      `json:"at"`
}

// Machine holds the facts about the host that Step needs to validate a request.
type Machine struct {
	Boot         string // kernel boot id
	Option       int    // index of the current boot option in BootOrder; -1 if unknown
	Architecture string
	Running      slot.Installed  // Manifest is empty when no record of it is left
	Fallback     *slot.Installed // the release that a rollback would boot; nil if there is none
	Spare        slot.Slot       // the inactive slot
	ESPSpace     int64           // bytes available on the EFI system partition; see boot.ESP.Available
}

// Action is the next step that the Updater must perform.
type Action string

// Actions, with the events that report their results. All are idempotent.
const (
	None     Action = ""         // wait for an event
	Write    Action = "write"    // remove UKIs of the spare slot, write the parts into it → Success
	Verify   Action = "verify"   // verify and seal the slot → Success, Damaged
	Baseline Action = "baseline" // check the gates once → Round
	Arm      Action = "arm"      // arm the UKI for a trial boot → Success
	Reboot   Action = "reboot"   // → Started, after the reboot
	Check    Action = "check"    // check the gates after a pause → Round
	Commit   Action = "commit"   // mark the UKI good → Success
	MarkBad  Action = "mark-bad" // sort the target's UKI last → Success
	Gather   Action = "gather"   // collect evidence of the failed boot → BootLogs
)
