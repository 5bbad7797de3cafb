package repository

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/kopia/kopia/repo"
	"github.com/kopia/kopia/repo/blob"
	"github.com/kopia/kopia/repo/content"
	"github.com/kopia/kopia/repo/maintenance"
	"github.com/kopia/kopia/repo/maintenancestats"
	"github.com/kopia/kopia/repo/manifest"
)

// Prune deletes the expired backups, and runs kopia's full maintenance. That frees their space after some days, so that
// it cannot harm a backup in progress.
//
// It deletes nothing, and fails, while a backup that it would keep is incomplete, while a part of the list of backups
// is unreadable, if the clock differs from the target's by more than five minutes, and once after each loss of a pack
// or repair of the index.
func (r *Repository) Prune(ctx context.Context, keep Retention) (err error) {
	defer wrap(&err, "prune backups")
	ctx, end := abortable(ctx)
	defer end(&err)
	if err := cmp.Or(r.checkWritable(ctx), r.clock.check()); err != nil {
		return err
	}
	if err := r.target.dropLockBlob(ctx); err != nil {
		return err
	}
	_ = r.mergeIndex(ctx, maxLargeLoose) // it is only for speed here, and a full target must be pruned
	found, err := r.inspect(ctx)
	if err != nil {
		return err
	}
	if err := r.checkConsistency(found); err != nil {
		return fmt.Errorf("nothing was deleted: %w", err)
	}
	collect := func(ctx context.Context, w repo.DirectRepositoryWriter, p maintenance.RunParameters) error {
		return maintenance.ReportRun(ctx, w, maintenance.TaskSnapshotGarbageCollection, nil,
			func() (maintenancestats.Kind, error) {
				return nil, r.collect(ctx, w, keep, found, p.MaintenanceStartTime)
			})
	}
	if err := r.exclusively(ctx, collect); err != nil {
		return err
	}
	if err := r.freeSpace(ctx, found.garbage); err != nil {
		return err
	}
	return r.mergeIndex(ctx, 1)
}

// exclusively runs a step of the maintenance, after kopia has compared the clock with the target's.
func (r *Repository) exclusively(
	ctx context.Context, step func(context.Context, repo.DirectRepositoryWriter, maintenance.RunParameters) error,
) error {
	return r.write(ctx, func(ctx context.Context, w repo.DirectRepositoryWriter) error {
		if err := cmp.Or(claimMaintenance(ctx, w), repairSchedule(ctx, w)); err != nil {
			return err
		}
		return maintenance.RunExclusive(ctx, w, maintenance.ModeFull, false,
			func(ctx context.Context, p maintenance.RunParameters) error { return step(ctx, w, p) })
	})
}

// claimMaintenance makes the program kopia leave the maintenance to the site.
func claimMaintenance(ctx context.Context, w repo.DirectRepositoryWriter) error {
	if owned, err := maintenance.HasParams(ctx, w); owned || err != nil {
		return err
	}
	params := maintenance.DefaultParams()
	params.Owner = w.ClientOptions().UsernameAtHost()
	return maintenance.SetParams(ctx, w, &params)
}

// collect deletes the expired backups and the unused contents, if all other snapshots are complete. Kopia's own
// collection could check that only afterwards, and reads each directory with a request.
func (r *Repository) collect(
	ctx context.Context, w repo.DirectRepositoryWriter, keep Retention, found *inspection, start time.Time,
) error {
	if err := r.loadCatalog(ctx); err != nil {
		return err
	}
	expired := map[manifest.ID]bool{}
	for _, b := range keep.expired(r.catalog.backups(""), start) {
		expired[manifest.ID(b.ID)] = true
	}
	s := r.newSurvey(found.lost)
	kept := slices.DeleteFunc(r.catalog.snapshots(), func(snapshot *record) bool { return expired[snapshot.id] })
	if err := s.walk(ctx, kept...); err != nil {
		return err
	}
	if s.cause != nil {
		name := "snapshot " + string(s.victim.id)
		if b := s.victim.backup; b != nil {
			name = fmt.Sprintf("backup %s of %s", b.ID, b.Item)
		}
		return errors.Join(fmt.Errorf("nothing was deleted: %s is incomplete; %s; the cause is: %v",
			name, repairAdvice, s.cause), r.recordSuspects(ctx, found, s.suspect))
	}
	if err := r.checkConsistency(found); err != nil { // the survey may have repaired the index
		return fmt.Errorf("nothing was deleted: %w", err)
	}
	for id := range expired {
		if err := r.clock.deleteManifest(ctx, w, id); err != nil {
			return err
		}
	}
	if err := w.Flush(ctx); err != nil {
		return err
	}
	return sweep(ctx, w, s.used, start.Add(-r.safety.MinContentAgeSubjectToGC))
}

// sweep marks the unused contents up to a time as deleted. It restores the used ones that were marked while their
// backup was in progress.
func sweep(ctx context.Context, w repo.DirectRepositoryWriter, used map[content.ID]bool, until time.Time) error {
	marked := 0
	err := w.ContentReader().IterateContents(ctx, content.IterateOptions{IncludeDeleted: true},
		func(c content.Info) error {
			_, isUsed := used[c.ContentID]
			switch {
			case isUsed && c.Deleted:
				return w.ContentManager().UndeleteContent(ctx, c.ContentID)
			case isUsed || c.Deleted || c.ContentID.Prefix() == manifest.ContentPrefix || c.Timestamp().After(until):
				return nil
			}
			if err := w.ContentManager().DeleteContent(ctx, c.ContentID); err != nil {
				return err
			}
			marked++
			if marked%flushInterval == 0 {
				canceled := ctx.Err()
				flushErr := w.Flush(ctx)
				return cmp.Or(canceled, flushErr)
			}
			return nil
		})
	flushErr := w.Flush(ctx)
	return cmp.Or(err, flushErr)
}

// freeSpace runs kopia's full maintenance. That stops at its first error, so damage to an unused content, or a target
// without room to rewrite packs, would keep it from ever freeing space again.
func (r *Repository) freeSpace(ctx context.Context, garbage map[blob.ID]bool) error {
	run := func(safety maintenance.SafetyParameters) error {
		ctx := context.WithValue(ctx, cleanupKey{}, &cleanup{garbage: garbage, packs: wholePacks{target: r.target}})
		return r.exclusively(ctx,
			func(ctx context.Context, _ repo.DirectRepositoryWriter, p maintenance.RunParameters) error {
				if err := maintenance.Run(ctx, p, safety); err != nil {
					return err
				}
				return r.deleteSuperseded(ctx, p.MaintenanceStartTime.Add(-safety.MinRewriteToOrphanDeletionDelay))
			})
	}
	if run(r.safety) == nil {
		return nil
	}
	withoutRewrites := r.safety
	withoutRewrites.RewriteMinAge = math.MaxInt64
	return run(withoutRewrites)
}

// repairSchedule empties the history of the maintenance if it is damaged, or has a time in the future, until which no
// pack would be deleted. It has no error correction. Without it, the safety margins only begin again.
func repairSchedule(ctx context.Context, w repo.DirectRepositoryWriter) error {
	schedule, err := maintenance.GetSchedule(ctx, w)
	if errors.As(err, &outage{}) {
		return err
	}
	intact := err == nil
	if intact {
		for _, runs := range schedule.Runs {
			intact = intact &&
				!slices.ContainsFunc(runs, func(r maintenance.RunInfo) bool { return r.End.Sub(w.Time()) > maxSkew })
		}
	}
	if intact {
		return nil
	}
	return maintenance.SetSchedule(ctx, w, &maintenance.Schedule{})
}
