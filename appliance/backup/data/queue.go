package data

import (
	"cmp"
	"context"
	"slices"
	"time"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/store"
)

const (
	largeChunk = 4 << 20 // size of the chunks that release 0.4 writes
	// rereadInterval is the least interval of an item that keeps being read in full, although Ceph should track it.
	rereadInterval = 6 * time.Hour
)

// entry is an item that a run can save.
type entry struct {
	*item
	last     *api.DataBackup // its newest backup before the run; may be nil
	interval time.Duration
	reread   bool      // see [store.DataItem.Reread]
	tried    time.Time // start of the run's last attempt to save it
	saved    time.Time // start of the last one that has succeeded
}

// queue saves the items of a run. During a long one, it lets the items with shorter intervals go first.
type queue struct {
	*run
	entries  []*entry
	complete bool // they are all that the site has of their kinds
	status   *api.DataBackupStatus
	resumes  time.Time // no item goes first until then
}

func (r *run) newQueue(ctx context.Context, listed inventory) (*queue, error) {
	status, err := r.Status(ctx)
	q := &queue{run: r, complete: listed.complete, status: status, resumes: time.Now().Add(r.waits.overtaking)}
	newest := r.newestByKey()
	reread := r.rereadKeys()
	for _, i := range listed.items {
		if i.save == nil {
			continue
		}
		e := &entry{item: i, last: newest[i.key()], interval: spec.DailyInterval, reread: reread[i.key()]}
		if spec.IsDiskKind(i.kind) && i.untracked == "" {
			e.interval = cmp.Or(r.site.DataBackup().IntervalOf(i.String(), i.key()), spec.DefaultInterval)
		}
		if e.reread {
			e.interval = max(e.interval, rereadInterval)
		}
		q.entries = append(q.entries, e)
	}
	return q, err
}

// rereadKeys returns the keys of the items whose last two backups had no list of changes. A single one is normal after
// a restore.
func (r *run) rereadKeys() map[string]bool {
	keys := map[string]bool{}
	all := r.backups.Items
	for i := 1; i < len(all); i++ {
		key := itemOf(&all[i]).key()
		if _, known := keys[key]; !known && key == itemOf(&all[i-1]).key() {
			keys[key] = all[i].Reread && all[i-1].Reread
		}
	}
	return keys
}

// due returns the entries with an interval below a limit that need a backup now, those with the shortest first.
func (q *queue) due(limit time.Duration) (due []*entry) {
	for _, e := range q.entries {
		last := e.tried
		if last.IsZero() && e.last != nil {
			last = e.last.Time
		}
		if e.interval < limit && isDueAfter(last, e.interval, q.status.Since, time.Now()) {
			due = append(due, e)
		}
	}
	slices.SortStableFunc(due, func(a, b *entry) int { return cmp.Compare(a.interval, b.interval) })
	return due
}

// save saves some entries, and records the ages of all. It returns only errors that end the job.
func (q *queue) save(ctx context.Context, entries []*entry) error {
	for _, e := range entries {
		if !e.tried.IsZero() { // it has gone first
			continue
		}
		if err := q.letOthersFirst(ctx, e.interval); err != nil {
			return err
		}
		if err := q.saveEntry(ctx, e); err != nil {
			return err
		}
	}
	return q.record(ctx)
}

// letOthersFirst saves the due entries with shorter intervals. They get at most half of the time.
func (q *queue) letOthersFirst(ctx context.Context, interval time.Duration) error {
	began := time.Now()
	if began.Before(q.resumes) {
		return nil
	}
	due := q.due(interval)
	if len(due) == 0 {
		return nil
	}
	listed, err := q.listDisks(ctx) // a pod may have moved, and its new host must freeze the volume
	if err != nil {
		return err
	}
	present := map[string]*item{}
	for _, i := range listed.items {
		present[i.key()] = i
	}
	for _, e := range due {
		i := present[e.key()]
		if i == nil || i.save == nil {
			e.tried = time.Now()
			continue
		}
		e.item = i
		if err := q.saveEntry(ctx, e); err != nil {
			return err
		}
	}
	q.resumes = time.Now().Add(time.Since(began))
	return q.record(ctx)
}

func (q *queue) saveEntry(ctx context.Context, e *entry) error {
	e.tried = time.Now()
	return q.attempt(ctx, "saving", e.String(), func() error {
		err := saveItem(ctx, e.item, e.last)
		if err == nil {
			e.saved = e.tried
		}
		return err
	})
}

// record stores the ages of the disks. It keeps those that a component has failed to list.
func (q *queue) record(ctx context.Context) error {
	return q.update(ctx, func(tx *store.Tx, status *api.DataBackupStatus, _ *api.BackupJob) {
		before := store.DataItemsOf(tx)
		known := map[string]time.Time{}
		for _, i := range before {
			known[i.Key] = i.Saved
		}
		list := &store.DataItems{Target: status.Target}
		for _, e := range q.entries {
			if spec.IsDiskKind(e.kind) {
				list.Items = append(list.Items, q.describe(e, cmp.Or(known[e.key()], tx.Now())))
				delete(known, e.key())
			}
		}
		for _, i := range before {
			if _, unlisted := known[i.Key]; unlisted && !q.complete {
				list.Items = append(list.Items, i)
			}
		}
		store.PutDataItems(tx, list)
	})
}

// describe returns the record of an entry, given the time at which the site has first found it.
func (q *queue) describe(e *entry, found time.Time) store.DataItem {
	last := cmp.Or(e.last, &api.DataBackup{})
	out := store.DataItem{Name: e.String(), Key: e.key(), Untracked: e.untracked, Reread: e.reread}
	out.Saved = cmp.Or(e.saved, last.Time, found).UTC()
	if last.ChunkSize == largeChunk && (e.saved.IsZero() || !spec.NeedsSmallChunks(e.interval)) {
		out.Coarse = last.Size
	}
	return out
}
