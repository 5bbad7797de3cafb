package data

import (
	"context"
	"fmt"
	"slices"

	"roost/appliance/api"
	"roost/appliance/component/openstack/vm"
	"roost/appliance/spec"
	"roost/appliance/store"
)

// lostForGood is the reason for an item that neither the site nor the target has.
const lostForGood = "its data is lost, and it has no backup; delete it"

// restoreAll restores the data that the site has lost, releases the workloads that wait for it, and waits for them.
// They keep waiting if an item has failed, because a repetition may restore it.
func (r *run) restoreAll(ctx context.Context) error {
	expected := r.expectWorkloads(ctx)
	if err := r.restoreLost(ctx); err != nil {
		return err
	}
	if err := r.reportLostSnapshots(ctx); err != nil {
		return err
	}
	var outcome api.BackupJob
	err := r.update(ctx, func(_ *store.Tx, status *api.DataBackupStatus, job *api.BackupJob) {
		outcome = *job
		if job.Failed == 0 {
			status.Recovered = r.placement.Emptied
		}
	})
	if err != nil {
		return err
	}
	if outcome.Failed > 0 {
		return r.note(ctx, "repeat the restore; to continue without an item, first add it to backup.data.exclude")
	}
	return r.awaitWorkloads(ctx, expected, outcome.Missing)
}

// restoreLost restores each item whose data is missing from its newest backup.
func (r *run) restoreLost(ctx context.Context) error {
	items, complete, err := r.listItems(ctx)
	if err != nil {
		return err
	}
	present := map[string]bool{}
	for _, i := range items {
		present[i.key()] = true
	}
	for _, b := range r.lastSaved() {
		switch s, known := sourceOf(b.Kind); {
		case err != nil || !known || present[itemOf(b).key()] || r.excludes(itemOf(b)):
		case s.listsData:
			err = r.attempt(ctx, "restoring", itemOf(b).String(), func() error { return s.create(r, ctx, b, b.Name) })
		case complete:
			err = r.reportAbsent(ctx, s, b, items)
		}
	}
	saved := r.newestByKey()
	for _, i := range items {
		if err == nil && i.restoreLost != nil {
			err = i.restoreLost(ctx)
		} else if err == nil && i.isLost != nil {
			err = r.restoreIfLost(ctx, i, saved[i.key()])
		}
	}
	return err
}

// reportAbsent reports an item of the last run that its component does not list. It was deleted since that run, or is
// newer than the site's own backup. It is not missing if it has come back as a new item, or as the disk of a VM.
func (r *run) reportAbsent(ctx context.Context, s source, b *api.DataBackup, items []*item) error {
	if slices.ContainsFunc(items, func(i *item) bool { return i.String() == itemOf(b).String() }) {
		return r.note(ctx, fmt.Sprintf("%s is another item than that of backup %.12s, and remains", itemOf(b), b.ID))
	}
	if b.Kind == spec.DataVolume && r.hasVolume(ctx, b.Item) {
		return nil
	}
	return r.reportMissing(ctx, itemOf(b).String(), fmt.Sprintf(
		"%s does not have it; unless it was deleted on purpose, run roost backup restore %.12s NAME", s.name, b.ID))
}

func (r *run) hasVolume(ctx context.Context, id string) bool {
	exists, err := r.config.Cloud.Describe(ctx, &vm.Source{Kind: vm.KindVolume, ID: id})
	return exists && err == nil
}

func (r *run) restoreIfLost(ctx context.Context, i *item, b *api.DataBackup) error {
	switch lost, err := i.isLost(ctx); {
	case err != nil:
		return r.attempt(ctx, "checking", i.String(), func() error { return err })
	case !lost:
		return nil
	case b == nil:
		return r.reportMissing(ctx, i.String(), lostForGood)
	}
	return r.attempt(ctx, "restoring", i.String(), func() error { return i.replace(ctx, b) })
}

// lastRun returns the site's item of the last run, or nil.
func (r *run) lastRun() *api.DataBackup {
	return r.newestOf(&item{kind: spec.DataSite, id: spec.DataSite})
}

// lastSaved returns the newest backups of the items that were not deleted before the last run.
func (r *run) lastSaved() []*api.DataBackup {
	all, last := r.newest(), r.lastRun()
	var keys []string
	if last == nil || r.readJSON(last, itemsFile, &keys) != nil || keys == nil {
		return all // it is better to restore too much
	}
	return slices.DeleteFunc(all, func(b *api.DataBackup) bool {
		return b.Time.Before(last.Time) && !slices.Contains(keys, itemOf(b).key())
	})
}
