package application

import (
	"slices"
	"time"

	"roost/appliance/api"
	"roost/appliance/component/kubernetes/kube"
	"roost/appliance/spec"
	"roost/appliance/store"
)

const recordKind = "application" // frozen: stored

// records holds the records by the name of the application. They contain secrets.
func records() store.Table[record] { return store.TableOf[record](recordKind) }

// record is the progress of one application. The zero value is that of a new one. Its parts are never modified, only
// replaced.
type record struct {
	Schema int       `json:"schema"`         // version of this format, 1
	Serial int64     `json:"serial"`         // number of writes, to detect a concurrent one
	Since  time.Time `json:"since,omitzero"` // beginning or end of the last attempt

	Running  *version `json:"running,omitempty"`  // last version that became ready
	Previous *version `json:"previous,omitempty"` // version that ran before that
	// Dirty is a version of which Helm may have left something. The release then differs from Running.
	Dirty     *version   `json:"dirty,omitempty"`
	Failure   *failure   `json:"failure,omitempty"`
	Snapshots []snapshot `json:"snapshots,omitempty"` // the newest first

	Emptied int64 `json:"emptied,omitempty"` // [api.Placement.Emptied] at the time of the snapshots
	Origin  int64 `json:"origin,omitempty"`  // revision of the configuration for which the site has first installed it
	Adopted bool  `json:"adopted,omitempty"` // its release existed before that

	RestoreError string `json:"restoreError,omitempty"` // why the last restore has failed, until the next change

	// At most one of these is in progress.
	Attempt  *attempt `json:"attempt,omitempty"`
	Restore  *restore `json:"restore,omitempty"`
	Removing bool     `json:"removing,omitempty"`
}

// version is an entry of the configuration, with its secrets.
type version struct {
	Entry      spec.Application `json:"entry"`
	Revision   int64            `json:"revision"` // revision of the site configuration
	Chart      string           `json:"chart,omitempty"`
	AppVersion string           `json:"appVersion,omitempty"`
	Secrets    int              `json:"secrets,omitempty"` // number of changes of its Secrets
}

type phase string

const (
	preparing phase = "preparing" // the release is unchanged
	applying  phase = "applying"  // the Secrets and the release may have changed
	reverting phase = "reverting" // they return to the running version
)

// attempt is the installation of a version.
type attempt struct {
	Version version   `json:"version"`
	Phase   phase     `json:"phase"`
	Began   time.Time `json:"began"`
	Worker  string    `json:"worker,omitempty"` // token of the worker that may run Helm in the phase applying
	Before  release   `json:"before"`           // the release before the phase applying
	Again   bool      `json:"again,omitempty"`  // it was interrupted, and begins anew after the phase reverting
	Second  bool      `json:"second,omitempty"` // it has begun anew
}

// release is the history of a Helm release.
type release struct {
	Last     int `json:"last,omitempty"`     // newest revision; 0 if it is not installed
	Deployed int `json:"deployed,omitempty"` // newest revision that has succeeded, or 0
}

// failure is the last failed attempt since the running version was installed.
type failure struct {
	Version version   `json:"version"`
	Time    time.Time `json:"time"`
	Reason  string    `json:"reason"`
	Events  []string  `json:"events,omitempty"`
	// The configuration has had this entry ever since, and nobody has asked for another attempt.
	Blocks bool `json:"blocks,omitempty"`
}

// snapshot is the snapshots of the claims before one attempt.
type snapshot struct {
	api.ApplicationSnapshots
	Running int64  `json:"running"`          // revision of the version that ran
	Before  string `json:"before,omitempty"` // package of the attempt
}

// restore is the replacement of claims by their snapshots.
type restore struct {
	ID       string                 `json:"id"`
	Package  string                 `json:"package,omitempty"`  // package that has written the snapshots, if known
	Claims   map[string]kube.Object `json:"claims,omitempty"`   // the new claims by name; nil until they are planned
	Replicas map[string]int         `json:"replicas,omitempty"` // replicas to return to, by the path of the workload
}

func (r *record) isBusy() bool { return r.Attempt != nil || r.Restore != nil || r.Removing }

// installed returns the version that describes the site's release, or nil if the site has none.
func (r *record) installed() *version {
	if r.Dirty != nil && (r.Running == nil || r.Dirty.Entry.ClusterWide) {
		return r.Dirty
	}
	return r.Running
}

// isRemovedBy reports whether a removal, which may be nil, permits the site to uninstall the release.
func (r *record) isRemovedBy(removal *store.ApplicationRemoval) bool {
	switch {
	case removal == nil, r.installed().Entry.ClusterWide && !removal.Admin:
		return false
	case removal.Undoes != 0: // it takes back only what that revision has installed
		return r.Origin >= removal.Undoes && !r.Adopted
	}
	return true
}

// hasLostSnapshots reports whether Ceph has started empty since the snapshots. Their objects still look complete.
func (r *record) hasLostSnapshots(f *facts) bool {
	return len(r.Snapshots) > 0 && r.Emptied != f.emptied
}

// runs reports whether the release is that of an entry.
func (r *record) runs(entry *spec.Application) bool {
	return r.Running != nil && r.Dirty == nil && r.Running.Entry.SameRelease(*entry)
}

// rollbackTarget returns the newest version that has run and differs from an entry, or nil. The entry may be nil.
func (r *record) rollbackTarget(entry *spec.Application) *version {
	if entry != nil && r.Running != nil && r.Running.Entry.SameRelease(*entry) {
		return r.Previous
	}
	return r.Running
}

// readsData reports whether the running version has a package, or that is unknown.
func (r *record) readsData(ofPackage string) bool {
	return r.Running != nil && (ofPackage == "" || ofPackage == r.Running.Entry.Package)
}

// isBlocked reports whether an entry has failed, and must not be tried again.
func (r *record) isBlocked(entry *spec.Application) bool {
	return r.Failure != nil && r.Failure.Blocks && r.Failure.Version.Entry.Equal(*entry)
}

func (r record) inPhase(p phase, change func(*attempt)) record {
	r.Attempt = new(*r.Attempt)
	r.Attempt.Phase = p
	change(r.Attempt)
	return r
}

// committed returns the record after the success of its attempt.
func (r record) committed(now time.Time) record {
	if r.Running != nil && !r.Running.Entry.SameRelease(r.Attempt.Version.Entry) {
		r.Previous = r.Running
	}
	r.Running = &r.Attempt.Version
	r.Attempt = nil
	r.Failure = nil
	r.Dirty = nil
	r.RestoreError = ""
	r.Since = now
	return r
}

// failed returns the record after the failure of a version. An attempt that has changed something must be reverted.
func (r record) failed(f failure) record {
	f.Blocks = true
	r.Failure = &f
	r.RestoreError = ""
	r.Since = f.Time
	if r.Attempt != nil && r.Attempt.Phase == applying {
		return r.inPhase(reverting, func(a *attempt) { a.Again = false })
	}
	r.Attempt = nil
	return r
}

// unblocked returns the record with its failure as mere history.
func (r record) unblocked() record {
	if r.Failure != nil {
		r.Failure = new(*r.Failure)
		r.Failure.Blocks = false
	}
	return r
}

// keptSnapshots is the number of recent snapshots of each claim. Four more may be kept.
const keptSnapshots = 2

// snapshotsAfter returns the snapshots to keep after a new one. The first from the time of the running version
// remains too, because each later one may have the writes of a failed version. So does the last from before that time,
// which the previous version can read. Rollbacks between two packages keep the snapshots from before either first ran.
func snapshotsAfter(list []snapshot, next snapshot) (kept []snapshot) {
	list = slices.DeleteFunc(slices.Clone(list), func(s snapshot) bool { return s.ID == next.ID })
	list = slices.Insert(list, 0, next)
	for i, s := range list {
		introduces := func(other snapshot) bool { return other.Before == s.Before && other.Package != s.Before }
		precedesPackage := (s.Before == next.Before || s.Before == next.Package) && introduces(s) &&
			!slices.ContainsFunc(list[i+1:], introduces)
		isFirst := s.Running == next.Running && (i == len(list)-1 || list[i+1].Running != next.Running)
		if i < keptSnapshots || isFirst || precedesPackage ||
			s.Running != next.Running && list[i-1].Running == next.Running {
			kept = append(kept, s)
		}
	}
	return kept
}

// snapshot returns the snapshots with an ID, or nil.
func (r *record) snapshot(id string) *snapshot {
	if i := slices.IndexFunc(r.Snapshots, func(s snapshot) bool { return s.ID == id }); i >= 0 {
		return &r.Snapshots[i]
	}
	return nil
}
