package data

import (
	"cmp"
	"context"
	"errors"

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
	status.Recovered = emptied
	if recovery := (store.DataRecovery{Recovered: emptied}); store.DataRecoveryOf(tx) != recovery {
		store.PutDataRecovery(tx, recovery)
	}
}

// rememberRecovery copies the last restored loss to the record that outlasts the setting. A status whose target has not
// been opened only assumes that nothing is left to restore.
func rememberRecovery(tx *store.Tx, status *api.DataBackupStatus) {
	if recovery := store.DataRecoveryOf(tx); status.Created && recovery.Recovered != status.Recovered {
		recovery.Recovered = status.Recovered
		store.PutDataRecovery(tx, recovery)
	}
}

// recordOpened records that a job has opened the site's target. If a new target has backups, the site waits again for
// a loss that it has not restored, because the empty items would become the newest. An empty one gives that data up.
func (r *run) recordOpened(ctx context.Context) error {
	var refusal error
	err := r.update(ctx, func(tx *store.Tx, status *api.DataBackupStatus, job *api.BackupJob) {
		refusal = nil
		if !status.Created && (len(r.backups.Items) > 0 || r.backups.Incomplete != "") {
			status.Recovered = min(status.Recovered, store.DataRecoveryOf(tx).Recovered)
		}
		status.Created = true
		rememberRecovery(tx, status)
		if r.action == ActionRun && store.Placement(tx).Emptied > status.Recovered {
			refusal = errNotRestored
			finish(tx, status, job, r.action, refusal) // otherwise the schedule would drop it without a reason
		}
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
