package api

import (
	"slices"

	"roost/images"
)

// Software is the running release of a host, its target release and the progress of its update.
//
// It is the software manager's section of a [Host] and a [Report]. The site sets the [Target]; the host reports all
// other fields.
type Software struct {
	Running  *Release `json:"running,omitempty"`  // running release
	Fallback *Release `json:"fallback,omitempty"` // release in the other slot, if it is bootable
	Slot     string   `json:"slot,omitempty"`     // running slot: a or b
	Trial    bool     `json:"trial,omitempty"`    // the current boot is a trial boot and not committed yet
	// Why the release in the other slot was removed from the boot loader; absent if it was not.
	Retired string `json:"retired,omitempty"`

	Keys *HostKeys `json:"keys,omitempty"` // trusted keys

	Target

	// Last attempt that the host acted on; phase, progress and error describe its result.
	Attempted string `json:"attempted,omitempty"`

	Phase    UpdatePhase `json:"phase,omitempty"`    // phase of the update
	Progress int         `json:"progress,omitempty"` // progress in percent
	Error    string      `json:"error,omitempty"`    // why the update is not progressing
	Failures []Failure   `json:"failures,omitempty"` // releases that the host refuses until cleared, newest first

	// Saved is the number of bytes that the host does not download because it updates by delta.
	Saved int64 `json:"saved,omitempty"`
	// Written is the number of bytes of the target release downloaded and unpacked, rounded down to a MiB.
	Written int64 `json:"written,omitempty"`

	Kept *StateSnapshot `json:"kept,omitempty"` // snapshot of component state that a rollback would restore

	Staged *StageStatus `json:"staged,omitempty"` // progress of the release that the host stages

	Loader *BootLoader `json:"loader,omitempty"` // absent in containers
}

// Updating reports whether an update or a rollback is in progress, so that the host may restart at any moment.
func (s Software) Updating() bool { return s.Trial || s.Phase.Busy() || s.UpdatesLoader() }

// Switching reports whether the host is expected to reboot into another release, or has just done so.
func (s Software) Switching() bool {
	return s.Phase == UpdateArmed || s.Phase == UpdateTrial || s.Rollback != "" || s.UpdatesLoader()
}

// Refuses reports whether the host rejects the release until an operator clears its failure.
func (s *Software) Refuses(release images.Digest) bool {
	return slices.ContainsFunc(s.Failures, func(f Failure) bool { return f.Release == release })
}

// Target is the desired software of a host. It is stored in [Software] and sent in [Orders].
type Target struct {
	// Target release; if it is absent, the host keeps the running one.
	Wanted *Release `json:"wanted,omitempty"`
	Force  bool     `json:"force,omitempty"` // allow a downgrade
	// Attempt identifies the target. The host acts once on each value, and setting a target again changes it.
	Attempt string `json:"attempt,omitempty"`
	// ChangeRecipe allows a target release that was built from another recipe.
	ChangeRecipe bool `json:"changeRecipe,omitempty"`
	// Disrupt lets the host restart for its update or rollback even if data becomes unavailable.
	Disrupt bool `json:"disrupt,omitempty"`
	// Rollback is the ID of a rollback request, until the host reports it as handled.
	Rollback string `json:"rollback,omitempty"`
	// Cleared lists the failed releases and loaders that an operator cleared, until the host stops reporting them.
	Cleared []images.Digest `json:"cleared,omitempty"`
	// KeepState makes a canary keep its state snapshot beyond the hour after its commit.
	KeepState bool `json:"keepState,omitempty"`
	// RestartForLoader lets the host restart once more after its commit, to try the release's boot loader.
	RestartForLoader bool `json:"restartForLoader,omitempty"`
	// Stage is the release to download ahead of its update; if it is absent, the host deletes what it has staged.
	Stage *StageOrder `json:"stage,omitempty"`
}

// Remaining returns the target without the requests that the reported status shows as done: a handled rollback,
// cleared failures that the host no longer lists, and a staged release that it has committed or that has failed.
func (t Target) Remaining(reported *Software) Target {
	if reported.Rollback == t.Rollback {
		t.Rollback = ""
	}
	if t.Wanted == nil && t.Rollback == "" && !reported.Updating() {
		t.Disrupt = false
	}
	var cleared []images.Digest
	for _, release := range t.Cleared {
		if reported.Refuses(release) || release == reported.RefusedLoader() {
			cleared = append(cleared, release)
		}
	}
	t.Cleared = cleared
	if s := t.Stage; s != nil && !reported.Updating() {
		runs := reported.Running != nil && reported.Running.Digest == s.Release
		if runs || reported.Refuses(s.Release) && !slices.Contains(cleared, s.Release) {
			t.Stage = nil
		}
	}
	return t
}

// UpdatePhase is the state of the update on one host. Except for UpdateRefused, the values are those of package
// updater. The empty phase is equivalent to UpdateIdle. A host that is being installed reports the installer's phase
// in this field instead.
type UpdatePhase string

// Update phases, in order.
const (
	UpdateIdle        UpdatePhase = "idle"         // no update has started
	UpdateFetched     UpdatePhase = "fetched"      // the manifest is verified; the slot is being written
	UpdateWritten     UpdatePhase = "written"      // the slot is written and is being read back
	UpdateVerified    UpdatePhase = "verified"     // the slot is verified; the trial boot is being prepared
	UpdateArmed       UpdatePhase = "armed"        // the host is rebooting into the trial boot
	UpdateTrial       UpdatePhase = "trial"        // the new release is running and must pass its health gates
	UpdateHealthy     UpdatePhase = "healthy"      // the health gates passed; the release is being committed
	UpdateCommitted   UpdatePhase = "committed"    // the update succeeded
	UpdateRollingBack UpdatePhase = "rolling-back" // the host is rebooting into the previous release
	UpdateReturned    UpdatePhase = "returned"     // the previous release is running and collects evidence
	UpdateRolledBack  UpdatePhase = "rolled-back"  // the rollback is complete
	UpdateFailed      UpdatePhase = "failed"       // the update failed before the trial boot
	UpdateRefused     UpdatePhase = "refused"      // the host rejected the target without starting the update

	UpdateInstalling UpdatePhase = "installing" // a new host is writing its disk
	UpdateInstalled  UpdatePhase = "installed"  // a new host has written its disk
)

// Busy reports whether an update or a rollback is in progress. An unknown phase counts as busy.
func (p UpdatePhase) Busy() bool {
	switch p {
	case "", UpdateIdle, UpdateCommitted, UpdateRolledBack, UpdateFailed, UpdateRefused:
		return false
	}
	return true
}

// RollingBack reports whether a rollback has started and is not complete.
func (p UpdatePhase) RollingBack() bool { return p == UpdateRollingBack || p == UpdateReturned }
