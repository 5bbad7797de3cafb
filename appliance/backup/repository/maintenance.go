package repository

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/kopia/kopia/repo"
	"github.com/kopia/kopia/repo/blob"
	"github.com/kopia/kopia/repo/content"
	"github.com/kopia/kopia/repo/maintenance"
	"github.com/kopia/kopia/snapshot/snapshotgc"
)

const maxMissing = 100_000 // contents that one check records

// maintain runs kopia's full maintenance. That stops at its first error, so one damaged content, or a target without
// room to rewrite packs, would keep it from ever freeing space again.
func (r *Repository) maintain(ctx context.Context) error {
	var collection error
	run := func(collect bool, safety maintenance.SafetyParameters) error {
		return r.write(ctx, func(ctx context.Context, w repo.DirectRepositoryWriter) error {
			if err := repairSchedule(ctx, w); err != nil {
				return err
			}
			return maintenance.RunExclusive(ctx, w, maintenance.ModeFull, false,
				func(ctx context.Context, p maintenance.RunParameters) error {
					if collect {
						collection = snapshotgc.Run(ctx, w, true, safety, p.MaintenanceStartTime)
					}
					if collection != nil { // the deletion of packs relies on a complete index
						return collection
					}
					return maintenance.Run(ctx, p, safety)
				})
		})
	}
	err := run(true, r.safety)
	if err != nil && collection == nil {
		withoutRewrites := r.safety
		withoutRewrites.RewriteMinAge = math.MaxInt64
		err = run(false, withoutRewrites)
	}
	return cmp.Or(err, collection)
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

// checkPacks records the contents of missing and truncated packs as damaged. It reports only the new ones.
// Backups consult only the index, and would refer to them until a verification reaches their item.
func (r *Repository) checkPacks(ctx context.Context) error {
	known, err := r.loadDamage(ctx)
	sizes := map[blob.ID]int64{}
	for _, prefix := range content.PackBlobIDPrefixes {
		if err == nil {
			err = r.target.ListBlobs(ctx, prefix, func(m blob.Metadata) error {
				sizes[m.BlobID] = m.Length
				return nil
			})
		}
	}
	if err != nil {
		return err
	}
	var missing []content.ID
	err = r.kopia.ContentReader().IterateContents(ctx, content.IterateOptions{}, func(c content.Info) error {
		end := int64(c.PackOffset) + int64(c.PackedLength)
		if sizes[c.PackBlobID] < end && !known.contents[c.ContentID] && len(missing) < maxMissing {
			missing = append(missing, c.ContentID)
		}
		return nil
	})
	if err != nil || len(missing) == 0 {
		return err
	}
	return cmp.Or(r.recordDamage(ctx, missing), fmt.Errorf("the target has lost %d chunks; check it, and then replace "+
		"those that the site still has with roost backup run", len(missing)))
}
