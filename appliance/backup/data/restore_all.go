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

// errHidden ends the first restore of a lost site from a target that may have more backups than it lists.
var errHidden = api.CodeHiddenBackups.Errorf("the workloads keep waiting, because the target may have further " +
	"backups; delete nothing, put its missing files back, and repeat the restore; if those are lost, the repetition " +
	"continues without them")

// restoreAll restores the data that the site has lost, releases the workloads that wait for it, and waits for them.
// They keep waiting if an item has failed, because a repetition may restore it.
func (r *run) restoreAll(ctx context.Context) error {
	expected := r.expectWorkloads(ctx)
	if r.job.Released {
		return r.awaitWorkloads(ctx, expected, r.job.Missing)
	}
	if err := r.restoreLost(ctx); err != nil {
		return err
	}
	if err := r.reportLostSnapshots(ctx); err != nil {
		return err
	}
	var outcome api.BackupJob
	var hidden bool
	err := r.update(ctx, func(tx *store.Tx, status *api.DataBackupStatus, job *api.BackupJob) {
		job.Unfinished = nil // those from before a failover that were not lost any more are complete
		reportUnheld(tx, job)
		outcome = *job
		hidden = expected.wasLost && r.backups.Incomplete != "" && !hasWarnedOfHidden(tx)
		if job.Failed == 0 && !hidden {
			release(tx, status, r.placement.Emptied)
			job.Released = expected.wasLost
		}
	})
	switch {
	case err != nil:
		return err
	case hidden:
		return errHidden
	case outcome.Failed > 0:
		return r.note(ctx, "repeat the restore; to continue without an item, first add it to backup.data.exclude")
	}
	return r.awaitWorkloads(ctx, expected, outcome.Missing)
}

// hasWarnedOfHidden reports whether a restore has ended with [errHidden] since the last one that released the site.
func hasWarnedOfHidden(tx *store.Tx) (warned bool) {
	for _, job := range restores().Scan(tx) {
		warned = !job.Released && (warned || job.ErrorCode == api.CodeHiddenBackups)
	}
	return warned
}

// restoresUsers reports whether the job is a restore of all items that adds missing users.
func (r *run) restoresUsers(ctx context.Context) bool {
	return r.job.Restore.All && r.restoresAbsent(ctx)
}

// restoresAbsent reports whether a restore of all items creates those of which the site has no record. On a site that
// has kept its data, somebody has deleted them.
func (r *run) restoresAbsent(ctx context.Context) bool {
	return r.job.Restore.From != nil || r.awaitsData(ctx)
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
	last := r.lastListing()
	createsAbsent := r.restoresAbsent(ctx)
	for _, b := range r.lastSaved(last) {
		switch s, known := sourceOf(b.Kind); {
		case err != nil || !known || present[itemOf(b).key()] || r.excludes(itemOf(b)):
		case s.listsData && (createsAbsent || b.Kind == spec.DataState): // a host's release declares its directories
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
	for _, b := range r.lastSaved(last) {
		if err == nil && createsAbsent && !r.excludes(itemOf(b)) {
			err = r.reportSnapshotsOf(ctx, b)
		}
	}
	if err != nil || !complete || !r.awaitsData(ctx) {
		return err
	}
	return r.reportOmitted(ctx, last, items)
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
	if s.listsData {
		const text = "the site no longer has it; unless it was deleted on purpose, run roost backup restore %.12s %s"
		return r.reportMissing(ctx, itemOf(b).String(), fmt.Sprintf(text, b.ID, b.Name))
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
	case i.grantsAccess && !r.restoresUsers(ctx):
		return r.reportMissing(ctx, i.String(), "users or keys were removed since the last backup; unless that was on "+
			"purpose, run roost backup restore "+i.String()+" --replace")
	}
	if err := r.attempt(ctx, "restoring", i.String(), func() error { return i.replace(ctx, b) }); err != nil {
		return err
	}
	return r.reportSnapshotsOf(ctx, b)
}
