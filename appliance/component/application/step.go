package application

import (
	"roost/appliance/spec"
	"roost/appliance/store"
)

// facts are what the store has about an application, besides its record.
type facts struct {
	entry    *spec.Application         // nil if the configuration does not have it
	revision int64                     // revision of the configuration
	removal  *store.ApplicationRemoval // nil unless somebody has removed the entry on purpose
	hold     string                    // why the site must not change any application now, or ""
	emptied  int64                     // see [api.Placement.Emptied]
	security string                    // setting kubernetes.podSecurity
}

// step is what an application needs next.
type step int

const (
	stepNone    step = iota
	stepHold         // wait for the end of facts.hold
	stepDiscard      // forget the snapshots, whose data the site has lost
	stepUnblock      // note that the configuration has left the failed entry
	stepBegin        // check the package and the release, and announce an attempt
	stepAbandon      // end an attempt that has changed nothing, and that the configuration has left
	stepPrepare      // create the namespace and the snapshots
	stepApply        // write the Secrets, and run Helm
	stepRecover      // judge the attempt of a worker that has ended
	stepRevert       // return to the running version
	stepRestore      // replace the claims by their snapshots
	stepCondemn      // announce the removal
	stepRemove       // uninstall the release
	stepForget       // delete the record
)

// next returns the next step of an application for the worker with a token.
func next(r *record, f *facts, worker string) step {
	if r.hasLostSnapshots(f) {
		return stepDiscard
	}
	s := nextUnheld(r, f, worker)
	if f.hold != "" && s != stepNone && s != stepUnblock && s != stepForget {
		return stepHold
	}
	return s
}

func nextUnheld(r *record, f *facts, worker string) step {
	switch {
	case r.Attempt != nil:
		return nextOfAttempt(r.Attempt, f, worker)
	case r.Restore != nil && needsVersion(r, f):
		return stepBegin
	case r.Restore != nil:
		return stepRestore
	case r.Removing:
		return stepRemove
	case f.entry == nil && r.installed() == nil:
		return stepForget
	case f.entry == nil && r.isRemovedBy(f.removal):
		return stepCondemn
	case f.entry == nil || r.isBlocked(f.entry):
		return stepNone
	case r.Failure != nil && r.Failure.Blocks:
		return stepUnblock
	case r.runs(f.entry):
		return stepNone
	}
	return stepBegin
}

// needsVersion reports whether a restore must first install the configured version, which has written the snapshots.
func needsVersion(r *record, f *facts) bool {
	return !r.readsData(r.Restore.Package) && f.entry != nil && f.entry.Package == r.Restore.Package &&
		!r.isBlocked(f.entry)
}

func nextOfAttempt(a *attempt, f *facts, worker string) step {
	switch {
	case a.Phase == reverting:
		return stepRevert
	case a.Phase == applying && a.Worker == worker:
		return stepApply
	case a.Phase == applying:
		return stepRecover
	case f.entry == nil || !f.entry.Equal(a.Version.Entry):
		return stepAbandon
	}
	return stepPrepare
}
