package updater

import (
	"fmt"
	"slices"
	"time"

	"roost/images"
	"roost/updater/boot"
	"roost/updater/slot"
)

// Event is an input of Step.
type Event interface{ event() }

// Request asks for an update to a release whose signature is already verified.
type Request struct {
	Reference string
	Manifest  images.Digest
	Release   images.Release
	Force     bool // accept an older version, or another build of the running version
	Machine   Machine

	ChangeRecipe bool // accept a release of another recipe, whatever its version
}

// changesRecipe reports whether the release belongs to a different recipe than the running one.
func (r Request) changesRecipe() bool {
	return r.Machine.Running.Name != "" && r.Release.Name != r.Machine.Running.Name
}

// changesRecipe reports whether the target belongs to a different recipe than the fallback.
func (s State) changesRecipe() bool {
	return s.From != nil && s.From.Name != "" && s.From.Name != s.Target.Name
}

// Rollback asks to roll back the running version, or to abort the update in progress.
type Rollback struct{ Machine Machine }

// Clear asks to forget that a release failed.
type Clear struct{ Manifest images.Digest }

// Started reports that the daemon has started, and in which boot.
type Started struct {
	Boot     string // kernel boot id
	RootHash string // root hash of the running release
	File     string // UKI that was started, without counters; empty when unknown
	Trial    bool   // the loader counted this start
	Option   int    // index of the boot option in BootOrder; -1 if unknown
	// Target is the name of the target's UKI on the EFI system partition; nil when there is none.
	Target *boot.Name
}

// Success reports that an action succeeded.
type Success struct{ Action Action }

// Failure reports that an action failed permanently.
type Failure struct {
	Action Action
	Reason string
}

// Damaged reports that a slot that should hold the target failed verification.
type Damaged struct{}

// Round is one check of all gates of the target.
type Round struct {
	Results []Result
	Uptime  time.Duration // time since boot
}

// BootLogs holds the logs of a failed boot.
type BootLogs struct {
	Log    []string
	Pstore []string
}

func (Request) event()  {}
func (Rollback) event() {}
func (Clear) event()    {}
func (Started) event()  {}
func (Success) event()  {}
func (Failure) event()  {}
func (Damaged) event()  {}
func (Round) event()    {}
func (BootLogs) event() {}

// requiredStreak is the number of consecutive rounds that must pass, so that a flapping gate does not count as
// healthy.
const requiredStreak = 3

// Step returns the next state and its action for a state and an event. An error means that a request was refused, and
// the state is unchanged. Step reads no clock and does no I/O; the caller sets Since.
func Step(s State, e Event) (State, Action, error) {
	if s.Phase == "" {
		s.Phase = Idle
	}
	var err error
	switch e := e.(type) {
	case Request:
		s, err = s.request(e)
	case Rollback:
		s, err = s.rollback(e.Machine)
	case Clear:
		s.Refused = slices.DeleteFunc(slices.Clone(s.Refused), func(r Refusal) bool { return r.Manifest == e.Manifest })
	case Started:
		s = s.started(e)
	case Success:
		s = s.success(e)
	case Failure:
		s = s.failure(e)
	case Damaged:
		if s.Phase == Written {
			s.Phase = Fetched
		}
	case Round:
		s = s.round(e)
	case BootLogs:
		s = s.bootLogs(e)
	case Retired:
		s = s.retired(e)
	case Skipped:
		s = s.skipped()
	}
	return s, s.next(), err
}

// next returns the action for a state. It depends only on the state, so a restart repeats the same action.
func (s State) next() Action {
	switch s.Phase {
	case Fetched:
		return Write
	case Written:
		return Verify
	case Verified:
		return Baseline
	case Armed:
		if s.Done {
			return Reboot
		}
		return Arm
	case Trial:
		return Check
	case Healthy:
		return Commit
	case RollingBack:
		if s.Done {
			return Reboot
		}
		return MarkBad
	case Returned:
		if s.Left.Detail == "" {
			return Gather
		}
		return MarkBad
	}
	return None
}

// enter returns the state at the start of a phase. It keeps the history and the details of the update.
func (s State) enter(p Phase) State {
	s.Phase = p
	s.Done = false
	s.Streak = 0
	return s
}

// history returns the part of the state that outlives an update, for a host that moves between the named recipes.
func (s State) history(from, to string) State {
	next := State{Refused: s.Refused, Floor: s.Floor, Floors: s.Floors}
	if from != to && from != "" {
		next = next.withFloorOf(from)
	}
	return next
}

func (s State) request(r Request) (State, error) {
	switch {
	case s.Phase.Busy() && s.Target.Manifest == r.Manifest && s.Phase != RollingBack && s.Phase != Returned:
		return s, nil // already in progress
	case s.Phase.Busy():
		return s, fmt.Errorf("cannot update to %s %s: %s, to %s: %w", r.Release.Name, r.Release.Version, s.Phase,
			s.Target.Version, ErrBusy)
	case r.Machine.Running.Manifest == r.Manifest:
		return s, nil // already running
	}
	if err := precheck(s, r); err != nil {
		return s, err
	}
	next := s.history(r.Machine.Running.Name, r.Release.Name)
	next.Target = target(r)
	running := r.Machine.Running
	next.From = &running
	next.Boot = r.Machine.Boot
	next.Option = max(r.Machine.Option, 0)
	next.FromGates = s.GatesOf(running.RootHash)
	switch r.Release.RootHash {
	case running.RootHash: // the root is already running, so skip writing and verifying
		return next.enter(Verified), nil
	case r.Machine.Spare.RootHash:
		next.Slot = r.Machine.Spare.ID
		return next.enter(Written), nil
	}
	next.Slot = r.Machine.Spare.ID
	return next.enter(Fetched), nil
}

func target(r Request) *Target {
	release := r.Release
	file := boot.BaseName(release.Name, string(release.Version))
	if r.Machine.Running.Version == release.Version && !r.changesRecipe() { // forced: another build has this name
		file += "_r" + r.Manifest.Hex()[:8] // boot.Plan handles the loader's preference between the two
	}
	return &Target{
		Installed: slot.Installed{Manifest: r.Manifest, Name: release.Name, Version: release.Version,
			RootHash: release.RootHash, UKI: release.UKI, File: file, Declaration: release.Declaration,
			Signers: release.Signers},
		Reference: r.Reference, Root: release.Root, Verity: release.Verity, Update: release.Update,
		Gates: release.Gates,
	}
}

func (s State) rollback(m Machine) (State, error) {
	switch s.Phase {
	case RollingBack, Returned:
		return s, nil
	case Fetched, Written, Verified:
		s.Reason = "aborted on request"
		return s.enter(Failed), nil
	case Armed:
		s.Left = &Evidence{Cause: CauseRequested}
		return s.enter(Returned), nil
	case Trial, Healthy:
		s.Left = &Evidence{Cause: CauseRequested, Boot: s.Boot}
		return s.enter(RollingBack), nil
	}
	if m.Fallback == nil {
		return s, fmt.Errorf("cannot roll back %s %s: %w", m.Running.Name, m.Running.Version, ErrNoFallback)
	}
	next := s.history(m.Running.Name, m.Fallback.Name)
	fallback := *m.Fallback
	next.Target = &Target{Installed: m.Running}
	next.From = &fallback
	next.Boot = m.Boot
	next.Target.Gates = s.GatesOf(m.Running.RootHash)
	next.FromGates = s.GatesOf(fallback.RootHash)
	next.Left = &Evidence{Cause: CauseRequested, Boot: m.Boot}
	return next.enter(RollingBack), nil
}

func (s State) success(d Success) State {
	if d.Action != s.next() {
		return s // stale result
	}
	switch d.Action {
	case Write:
		return s.enter(Written)
	case Verify:
		return s.enter(Verified)
	case Arm:
		s.Done = true
	case Commit:
		s = s.enter(Committed)
		s.Floor = floor(s)
	case MarkBad:
		if s.Phase == Returned {
			return s.finishRollback()
		}
		s.Done = true
	}
	return s
}

// maxRefused limits the list of refused releases. Older entries have long been superseded.
const maxRefused = 16

// finishRollback completes a rollback, and refuses the target from now on if it was at fault.
func (s State) finishRollback() State {
	cause := s.Left.Cause
	untested := cause == CauseVanished || cause == CauseRequested && s.Left.Boot == "" // lost, or never booted
	known := slices.ContainsFunc(s.Refused, func(r Refusal) bool { return r.Manifest == s.Target.Manifest })
	if !untested && !known && s.Target.Manifest != "" {
		latest := s.Refused[max(0, len(s.Refused)-maxRefused+1):]
		s.Refused = append(slices.Clone(latest), Refusal{Manifest: s.Target.Manifest, Version: s.Target.Version,
			Cause: cause})
	}
	return s.enter(RolledBack)
}

func (s State) failure(f Failure) State {
	if f.Action != s.next() {
		return s
	}
	switch s.Phase {
	case Fetched, Written, Verified, Armed:
		s.Reason = f.Reason
		return s.enter(Failed)
	case RollingBack:
		if s.onTrial() {
			s.Done = true // marking failed; the boot counters will run out instead
			return s
		}
		s.Left = nil
		s.Reason = f.Reason
		return s.enter(Failed)
	}
	return s // commit and cleanup are retried
}

// onTrial reports whether the target booted on trial, as opposed to being a previously committed version.
func (s State) onTrial() bool { return s.Starts > 0 && s.Target.Update.Tries > 0 }

func (s State) round(r Round) State {
	switch s.Phase {
	case Verified:
		s.Before = r.Results
		return s.enter(Armed)
	case Trial:
		s.Gates = r.Results
	default:
		return s
	}
	failing := s.failing(r.Results)
	if len(failing) == 0 {
		s.Streak++
		if s.Streak >= requiredStreak {
			return s.enter(Healthy)
		}
		return s
	}
	s.Streak = 0
	if r.Uptime < time.Duration(s.Target.Update.GateSeconds)*time.Second {
		return s
	}
	s.Left = &Evidence{Cause: CauseGate, Gates: failing, Boot: s.Boot}
	return s.enter(RollingBack)
}

// failing returns the target's required gates that do not pass. A gate that failed in the baseline is not required.
// After a change of recipe, unit and program gates are always required, because the previous recipe may not have had
// them.
func (s State) failing(results []Result) []Result {
	var failing []Result
	for _, gate := range s.Target.Gates {
		exempt := slices.ContainsFunc(s.Before, func(r Result) bool { return r.Name == gate.Name && !r.Passed })
		if s.changesRecipe() && (gate.Kind == "unit" || gate.Kind == "program") {
			exempt = false
		}
		i := slices.IndexFunc(results, func(r Result) bool { return r.Name == gate.Name })
		switch {
		case exempt || i >= 0 && results[i].Passed:
		case i < 0:
			failing = append(failing, Result{Name: gate.Name, Output: "no result"})
		default:
			failing = append(failing, results[i])
		}
	}
	return append(failing, s.failingUplink(results)...)
}

func (s State) bootLogs(f BootLogs) State {
	if s.Phase != Returned || s.Left.Detail != "" {
		return s
	}
	left := *s.Left
	left.Log = f.Log
	left.Pstore = f.Pstore
	// a pstore record proves that the kernel ran
	if (left.Cause == CauseHang || left.Cause == CauseFirmware) && len(f.Pstore) > 0 {
		left.Cause = CausePanic
	}
	left.Detail = detail(left)
	s.Left = &left
	return s
}
