package repository

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/kopia/kopia/repo"
	"github.com/kopia/kopia/repo/manifest"
)

// maxSkew is the error of a clock that kopia's maintenance tolerates.
const maxSkew = 5 * time.Minute

// clock is kopia's time. Its index keeps the deletion of each content, and the entry with the latest time counts.
// Kopia itself ignores the deletions before its watermark, so an earlier clock would write contents that stay deleted.
type clock struct {
	wall      func() time.Time
	opened    time.Time
	watermark atomic.Int64              // seconds since 1970
	pinned    atomic.Pointer[time.Time] // replaces the time during [clock.deleteManifest]
}

// now returns a time after the watermark.
func (c *clock) now() time.Time {
	if pinned := c.pinned.Load(); pinned != nil {
		return *pinned
	}
	wall := c.wall().Round(0)
	least := time.Unix(c.watermark.Load()+1, 0).Add(time.Since(c.opened))
	if wall.Before(least) {
		return least
	}
	return wall
}

// check returns an error if the clock is now behind that of an earlier maintenance.
func (c *clock) check() error {
	if watermark := time.Unix(c.watermark.Load(), 0); watermark.Sub(c.wall()) > maxSkew {
		return fmt.Errorf("backups were pruned on %s, which is in the future; correct the clock, or if it was wrong "+
			"then, give backup.data a new path or prefix", watermark.UTC().Format(time.DateOnly))
	}
	return nil
}

func (r *Repository) loadWatermark(ctx context.Context) error {
	epochs, ok, err := r.kopia.ContentReader().EpochManager(ctx)
	if !ok || err != nil {
		return err
	}
	state, err := epochs.Current(ctx)
	r.clock.watermark.Store(max(state.DeletionWatermark.Unix(), 0))
	return err
}

// deleteManifest dates the deletion after the manifest, because kopia silently ignores an earlier one. Nothing else
// gets that time: it may be far in the future, and would move the watermark there.
func (c *clock) deleteManifest(ctx context.Context, w repo.RepositoryWriter, id manifest.ID) error {
	written, err := w.GetManifest(ctx, id, nil)
	if errors.Is(err, manifest.ErrNotFound) { // another process has deleted it
		return nil
	}
	if err != nil {
		return err
	}
	if !c.now().After(written.ModTime) {
		c.pinned.Store(new(written.ModTime.Add(time.Nanosecond)))
		defer c.pinned.Store(nil)
	}
	return w.DeleteManifest(ctx, id)
}
