package data

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"os"
	"slices"
	"time"

	"roost/appliance/api"
	"roost/appliance/backup/worker"
	"roost/appliance/spec"
	"roost/appliance/store"
)

// Files of the site's item. frozen: backups contain them
const (
	siteFile  = "site.backup"
	itemsFile = "items.json" // keys of the items of the run; null if they are unknown

	workloadsFile = "workloads.json" // whether each workload was running, by its entity
)

// backUp saves all items unless the target has failed, and then removes what is obsolete.
func (r *run) backUp(ctx context.Context, err error) error {
	sweep := &worker.Sweep{Blind: true}
	if err == nil {
		err = r.extendLocks(ctx)
	}
	if err == nil {
		err = r.saveAll(ctx, sweep)
	}
	r.underWay.Store(r.job.ID)
	step := "removing obsolete snapshots"
	if err == nil {
		step += " and expired backups"
	}
	_ = r.op.CancelableStep(ctx, step) // the end of the job has the same error
	sweepErr := r.sweep(sweep)
	if err = cmp.Or(err, sweepErr); err != nil {
		return err
	}
	return r.prune(ctx)
}

// prune deletes the expired backups, unless the run that this one completes has tried that. The repository reports some
// damage only once, so only the next full run tries again, and an operator has time to look at the target.
func (r *run) prune(ctx context.Context) error {
	status, err := r.Status(ctx)
	switch {
	case err != nil:
		return err
	case r.hasDone(status.Pruned) && status.PruneFailure != "":
		return errors.New(status.PruneFailure)
	case r.hasDone(status.Pruned):
		return nil
	}
	if err := r.forgetDamaged(ctx); err != nil {
		return err
	}
	_, failure := r.worker.Call(worker.Request{Prune: new(r.site.DataBackup().Retention())})
	err = r.update(ctx, func(tx *store.Tx, status *api.DataBackupStatus, _ *api.BackupJob) {
		status.Pruned = tx.Now()
		status.PruneFailure = ""
		if failure != nil {
			status.PruneFailure = api.Sanitize(failure.Error(), maxError)
		}
	})
	return cmp.Or(failure, err)
}

// hasDone reports whether work of a certain time was that of the run which this one completes.
func (r *run) hasDone(at time.Time) bool {
	return !r.job.Completes.IsZero() && !at.Before(r.job.Completes) && at.Before(r.job.Started)
}

func (r *run) sweep(in *worker.Sweep) (err error) {
	in.Pools, _ = r.pools()
	if r.site.Ceph != nil {
		_, err = r.worker.Call(worker.Request{Sweep: in})
	}
	return cmp.Or(err, r.sweepFiles())
}

// saveAll saves the items that are not excluded, and adds them to a sweep.
func (r *run) saveAll(ctx context.Context, sweep *worker.Sweep) error {
	listed, err := r.listSources(ctx, sources())
	if err != nil {
		return err
	}
	*sweep = listed.sweep()
	err = r.reportUnsaved(ctx, listed)
	r.underWay.Store(r.job.ID)
	if err == nil {
		err = r.attempt(ctx, "saving", "the site", func() error { return r.saveSite(ctx, sweep) })
	}
	if err != nil {
		return err
	}
	q, err := r.newQueue(ctx, listed)
	if err != nil {
		return err
	}
	return q.save(ctx, slices.DeleteFunc(slices.Clone(q.entries), func(e *entry) bool {
		return e.last != nil && r.hasDone(e.last.Time)
	}))
}

// sweep returns the request that keeps the snapshots of the items.
func (v inventory) sweep() worker.Sweep {
	out := worker.Sweep{Blind: !v.complete}
	for _, i := range v.items {
		if i.save != nil {
			out.Items = append(out.Items, i.key())
		}
	}
	return out
}

// saveItem saves an item, given its last backup, which may be nil.
func saveItem(ctx context.Context, i *item, last *api.DataBackup) error {
	err := i.save(ctx)
	if last == nil && (errors.Is(err, errNoImage) || errors.Is(err, errLostOnHost)) {
		return errors.New(lostForGood)
	}
	return err
}

// saveSite saves the site's own backup, which a restore of the run's items needs for longer than its target keeps it.
func (r *run) saveSite(ctx context.Context, sweep *worker.Sweep) error {
	var maxAge time.Duration
	if r.action == ActionFrequent { // the site makes one every hour anyway
		maxAge = time.Hour
	}
	path, err := r.config.BackUpSite(ctx, maxAge)
	if err != nil {
		return err
	}
	var keys []string
	if !sweep.Blind {
		keys = append([]string{}, sweep.Items...)
	}
	list, _ := json.Marshal(keys)                       // strings always encode
	running, _ := json.Marshal(r.runningWorkloads(ctx)) // likewise
	_, err = r.worker.Call(worker.Request{Save: &worker.Item{
		Kind: spec.DataSite, ID: spec.DataSite, Name: r.config.Name, Consistency: api.ConsistencyStopped,
		Files: map[string][]byte{itemsFile: list, workloadsFile: running}, Paths: map[string]string{siteFile: path},
	}})
	return err
}

// retire removes all snapshots and then the record, after the setting was removed.
func (r *run) retire(ctx context.Context) (err error) {
	if r.site != nil && r.site.Ceph != nil {
		r.worker, err = r.config.Start(ctx, worker.Config{}, true)
		if err == nil {
			err = r.sweep(&worker.Sweep{})
			r.worker.Close()
		}
	}
	if err != nil && !errors.Is(err, worker.ErrMissing) {
		return err
	}
	if err := os.RemoveAll(r.cacheDir()); err != nil {
		return err
	}
	_, err = r.config.Store.Update(ctx, func(tx *store.Tx) error {
		store.DataBackups().Delete(tx, kind)
		store.PutDataItems(tx, &store.DataItems{})
		return nil
	})
	return err
}
