package data

import (
	"slices"
	"time"

	"roost/appliance/api"
	"roost/appliance/spec"
)

// runs returns the site's items, which describe the runs that have saved them. The newest is first.
func (r *run) runs() (out []*api.DataBackup) {
	for i := range r.backups.Items {
		if b := &r.backups.Items[i]; b.Kind == spec.DataSite {
			out = append(out, b)
		}
	}
	return out
}

// listing has the keys of the items that the site had at a time.
type listing struct {
	time time.Time
	keys []string
}

// lastListing returns that of the last run which could list all components. It is empty if that is unknown.
func (r *run) lastListing() listing {
	for _, b := range r.runs() {
		var keys []string
		if r.readJSON(b, itemsFile, &keys) != nil {
			break // it is better to restore too much
		}
		if keys != nil {
			return listing{b.Time, keys}
		}
	}
	return listing{}
}

// lastSaved returns the newest backups of the items that were not deleted before a listing.
func (r *run) lastSaved(last listing) []*api.DataBackup {
	return slices.DeleteFunc(r.newest(), last.omits)
}

// omits reports whether an item was deleted or excluded before the listing, given its newest backup.
func (l listing) omits(newest *api.DataBackup) bool {
	return newest.Time.Before(l.time) && !slices.Contains(l.keys, itemOf(newest).key())
}

// ranBefore returns the content of the last run's [workloadsFile], which may be empty. That run may have followed the
// loss of data, so a workload has also run if it did so at the last run before the oldest of the newest backups.
func (r *run) ranBefore() map[string]bool {
	runs := r.runs()
	if len(runs) == 0 {
		return nil
	}
	ran := r.ranAt(runs[0])
	oldest := runs[0].Time
	for _, b := range r.lastSaved(r.lastListing()) {
		if b.Time.Before(oldest) {
			oldest = b.Time
		}
	}
	if i := slices.IndexFunc(runs, func(b *api.DataBackup) bool { return !b.Time.After(oldest) }); i > 0 {
		earlier := r.ranAt(runs[i])
		for entity := range ran {
			ran[entity] = ran[entity] || earlier[entity]
		}
	}
	return ran
}

func (r *run) ranAt(site *api.DataBackup) (ran map[string]bool) {
	if slices.Contains(site.Files, workloadsFile) {
		_ = r.readJSON(site, workloadsFile, &ran) // without it, more workloads are expected
	}
	return ran
}
