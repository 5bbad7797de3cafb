package data

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"roost/appliance/api"
	"roost/appliance/store"
)

// errNotRestored ends the first run to a target that has the backups of data which the site has lost.
var errNotRestored = errors.New("the site has lost its data, and the target has backups of it; run roost backup " +
	"restore --all, or remove backup.data and set up an empty location to give that data up")

// AwaitRebuild makes a site that was restored to a new machine wait for the rebuild of its Ceph. Only that shows
// whether the data has survived.
func AwaitRebuild(tx *store.Tx) {
	recovery := store.DataRecoveryOf(tx)
	recovery.Generation = new(store.Placement(tx).Generation)
	store.PutDataRecovery(tx, recovery)
}

// release ends the wait for the data of a loss.
func release(tx *store.Tx, status *api.DataBackupStatus, emptied int64) {
	if store.AwaitsData(tx) {
		store.PutDataRecovery(tx, store.DataRecovery{Recovered: emptied})
	}
	status.Recovered = emptied
}

// rememberRecovery copies the last restored loss to the record that outlasts the setting. A status whose target has not
// been opened only assumes that nothing is left to restore.
func rememberRecovery(tx *store.Tx, status *api.DataBackupStatus) {
	recovery := store.DataRecoveryOf(tx)
	isGivenUp := recovery.GivenUp != 0 && recovery.GivenUp == status.Recovered
	if status.Created && !isGivenUp && recovery.Recovered != status.Recovered {
		recovery.Recovered = status.Recovered
		store.PutDataRecovery(tx, recovery)
	}
}

// checkNewTarget makes the site wait again for a loss that it has not restored, if the target may have that data: the
// empty items would become its newest. An empty target gives the data up, but only for targets that are used later.
func (r *run) checkNewTarget(tx *store.Tx, status *api.DataBackupStatus) {
	recovery := store.DataRecoveryOf(tx)
	isLater := func(b api.DataBackup) bool { return b.Time.After(recovery.GivenUpAt) }
	switch {
	case status.Recovered <= recovery.Recovered:
	case len(r.backups.Items) == 0 && r.backups.Incomplete == "":
		if recovery.GivenUp != status.Recovered {
			recovery.GivenUp = status.Recovered
			recovery.GivenUpAt = tx.Now()
			store.PutDataRecovery(tx, recovery)
		}
	case recovery.GivenUp != status.Recovered || !slices.ContainsFunc(r.backups.Items, isLater):
		status.Recovered = recovery.Recovered
		recovery.Unheld = true
		store.PutDataRecovery(tx, recovery)
	}
}

// reportUnheld reports that a restore of all items cannot distinguish some empty items from those with their data.
func reportUnheld(tx *store.Tx, job *api.BackupJob) {
	if store.AwaitsData(tx) && store.DataRecoveryOf(tx).Unheld {
		addMissing(job, "recreated items", "workloads could start while backup.data was removed, and keep the empty "+
			"volumes and buckets that they have created; restore each of those by the ID of its backup, with --replace")
	}
}

// recordOpened records that a job has opened the site's target, and refuses a run while the site has no data.
func (r *run) recordOpened(ctx context.Context) error {
	var refusal error
	_, err := r.config.Store.Update(ctx, func(tx *store.Tx) error {
		refusal = nil
		r.change(tx, func(tx *store.Tx, status *api.DataBackupStatus, _ *api.BackupJob) {
			if !status.Created {
				r.checkNewTarget(tx, status)
			}
			status.Created = true
			rememberRecovery(tx, status)
			if isBackup(r.action) && store.Placement(tx).Emptied > status.Recovered {
				refusal = errNotRestored
			}
		})
		if refusal != nil { // otherwise the schedule would drop it without a reason
			r.runners[r.action].End(tx, r.job.ID, refusal)
		}
		return ctx.Err()
	})
	return cmp.Or(err, refusal)
}

// waitReason returns why workloads and backups wait for the site's data, or "".
func waitReason(tx *store.Tx) string {
	switch {
	case !store.AwaitsData(tx):
		return ""
	case store.AwaitsRebuild(tx):
		return "the site was restored to a new machine; workloads and backups wait for roost ceph rebuild"
	}
	return "the site has started empty; workloads and backups wait for the restore of its data"
}
