package data

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"roost/appliance/api"
	"roost/appliance/backup/statedir"
	"roost/appliance/backup/worker"
	"roost/appliance/spec"
	"roost/appliance/store"
)

// optionsName precedes the names of Ceph's options. frozen: exclusions have it
const optionsName = ".config"

// probe looks for data that no backup has, in a place that no source lists. Only a run does that, and can skip it,
// because it may read an entire pool or bucket.
type probe struct {
	place *item // its exclusion covers all that the probe can find
	find  func(context.Context) ([]*item, error)
}

// probeOf returns the probe for a place that is one item.
func probeOf(place *item, hasData func(context.Context) (bool, error)) probe {
	return probe{place, func(ctx context.Context) ([]*item, error) {
		if has, err := hasData(ctx); !has || err != nil {
			return nil, err
		}
		return []*item{place}, nil
	}}
}

// probes returns the probes for a site with some items.
func (r *run) probes(items []*item) []probe {
	all := []probe{{&item{kind: spec.DataState, id: "HOST/PATH"}, r.findUndeclared}}
	if r.site.Ceph != nil && r.config.CephUsers != nil {
		all = append(all, probe{&item{kind: spec.DataCeph, id: optionsName}, r.findCephOptions})
		_, pools := r.pools()
		for _, pool := range pools {
			all = append(all, r.probePlainObjects(pool))
		}
	}
	for _, i := range items {
		if i.kind == spec.DataBucket && i.id != worker.UsersName {
			all = append(all, r.probeOldVersions(i.id))
		}
	}
	return all
}

// findUndeclared returns an item HOST/PATH for the data on hosts that no recipe declares.
func (r *run) findUndeclared(ctx context.Context) (all []*item, err error) {
	err = r.config.Store.View(ctx, func(tx *store.Tx) error {
		for _, h := range store.Hosts().Scan(tx) {
			for _, feature := range h.Supports {
				if path, ok := strings.CutPrefix(feature, statedir.UndeclaredFeature); ok {
					all = append(all, &item{kind: spec.DataState, id: h.Name + path, unsaved: "the undeclared data"})
				}
			}
		}
		return nil
	})
	return all, err
}

// findCephOptions returns an item for each option, so that a new one is reported although the others are excluded.
func (r *run) findCephOptions(ctx context.Context) (all []*item, err error) {
	cluster, err := r.config.CephUsers(ctx)
	if err != nil {
		return nil, err
	}
	names, err := cluster.Options(ctx)
	for _, name := range names {
		all = append(all, &item{kind: spec.DataCeph, id: optionsName + "/" + name, unsaved: "the value"})
	}
	return all, err
}

func (r *run) probePlainObjects(pool string) probe {
	place := &item{kind: spec.DataCeph, id: pool, unsaved: "the plain RADOS content"}
	return probeOf(place, func(ctx context.Context) (bool, error) {
		cluster, err := r.config.CephUsers(ctx)
		if err != nil {
			return false, err
		}
		return cluster.HasPlainObjects(ctx, pool)
	})
}

func (r *run) probeOldVersions(bucket string) probe {
	place := &item{kind: spec.DataBucket, id: bucket + "/versions", unsaved: "the noncurrent content"}
	return probeOf(place, func(context.Context) (bool, error) {
		response, err := r.callBucket(worker.Tree{Action: worker.Versions, Name: bucket})
		return response.OldVersions, err
	})
}

// runProbes returns what the probes find, also if that is excluded. A probe that fails counts as a failed item.
func (r *run) runProbes(ctx context.Context, probes []probe) (all []*item, complete bool, err error) {
	complete = true
	for _, p := range probes {
		if r.excludes(p.place) {
			continue
		}
		found, failure := p.find(ctx)
		all = append(all, found...)
		if failure == nil {
			continue
		}
		complete = false
		failure = fmt.Errorf("cannot check it for data without backups: %w", failure)
		if err := r.attempt(ctx, "checking", p.place.String(), func() error { return failure }); err != nil {
			return nil, false, err
		}
	}
	return all, complete, nil
}

// reportUnsaved records the data that no backup has. After an incomplete listing it runs no probes, which would wait
// for the component that has failed, and the earlier entries remain.
func (r *run) reportUnsaved(ctx context.Context, listed inventory) (err error) {
	var found []*item
	probes := r.probes(listed.items)
	complete := listed.complete
	if complete {
		found, complete, err = r.runProbes(ctx, probes)
		if err != nil {
			return err
		}
	}
	if complete {
		names := append(namesOf(found), listed.names...)
		for _, p := range probes {
			names = append(names, p.place.String())
		}
		if err := r.noteUnusedExclusions(ctx, names); err != nil {
			return err
		}
	}
	var parts []api.UnsavedPart
	for _, i := range slices.Concat(listed.items, found) {
		if i.unsaved != "" && !r.excludes(i) {
			parts = append(parts, api.UnsavedPart{Part: i.unsaved, Item: api.Sanitize(i.String(), maxError)})
		}
	}
	return r.update(ctx, func(_ *store.Tx, status *api.DataBackupStatus, _ *api.BackupJob) {
		if complete {
			setUnsaved(status, parts)
		} else {
			setUnsaved(status, r.withEarlier(parts, status.UnsavedParts))
		}
	})
}

// withEarlier adds the parts of an earlier run that have not been excluded since.
func (r *run) withEarlier(parts, earlier []api.UnsavedPart) []api.UnsavedPart {
	parts = slices.Clone(parts)
	for _, p := range earlier {
		if !slices.Contains(parts, p) && !r.site.DataBackup().Excludes(p.Item) {
			parts = append(parts, p)
		}
	}
	return parts
}

// setUnsaved lists the first parts in the status, and counts the others.
func setUnsaved(status *api.DataBackupStatus, parts []api.UnsavedPart) {
	status.UnsavedParts = parts[:min(len(parts), maxListed)]
	status.Unsaved = nil
	for _, p := range status.UnsavedParts {
		status.Unsaved = append(status.Unsaved, api.Sanitize(p.Part+" of "+p.Item, maxError))
	}
	if more := len(parts) - maxListed; more > 0 {
		status.Unsaved = append(status.Unsaved, fmt.Sprintf("and %d more", more))
	}
}
