package builder

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"time"

	"roost/builder/archive"
	"roost/builder/tree"
)

// OpenTrees opens the tree store inside a cache directory.
func OpenTrees(cache *archive.Cache) (*tree.Store, error) {
	return tree.OpenStore(filepath.Join(cache.Dir(), "trees"))
}

// CacheUsage returns the usage of each cache section, with the tree store last.
func CacheUsage(cache *archive.Cache) ([]archive.Usage, error) {
	usage, err := cache.Usage()
	if err != nil {
		return nil, err
	}
	trees, err := OpenTrees(cache)
	if err != nil {
		return nil, err
	}
	held, err := trees.Usage()
	return withTrees(usage, held), err
}

func withTrees(usage []archive.Usage, trees tree.Usage) []archive.Usage {
	if trees.Files == 0 {
		return usage
	}
	return append(usage, archive.Usage{Section: "trees", Files: trees.Files, Bytes: trees.Bytes, Oldest: trees.Oldest,
		Newest: trees.Newest})
}

// PruneCache removes files and trees from a cache according to limits, least recently used first. It returns the usage
// of the removed entries.
func PruneCache(
	ctx context.Context, cache *archive.Cache, limits archive.Prune, now time.Time,
) ([]archive.Usage, error) {
	trees, err := OpenTrees(cache)
	if err != nil {
		return nil, err
	}
	before := time.Time{}
	if limits.UnusedFor > 0 {
		before = now.Add(-limits.UnusedFor)
	}
	if limits.MaxBytes != 0 {
		before, limits.MaxBytes, err = splitLimit(ctx, cache, trees, before, limits.MaxBytes)
		if err != nil {
			return nil, err
		}
	}
	removed, err := cache.Prune(limits, now)
	if err != nil || before.IsZero() {
		return removed, err
	}
	var gone tree.Usage
	err = cache.Exclusive(func() error {
		gone, err = trees.Prune(ctx, before, limits.DryRun)
		return err
	})
	return withTrees(removed, gone), err
}

// splitLimit divides a size limit between trees and files. Trees last used before the returned time must be removed,
// and files must be reduced to the returned number of bytes (negative means all). Entries last used before the given
// time are removed regardless.
func splitLimit(
	ctx context.Context, cache *archive.Cache, trees *tree.Store, before time.Time, limit int64,
) (time.Time, int64, error) {
	type use struct {
		at    time.Time
		bytes int64
		file  bool
	}
	var uses []use
	var total, files int64
	note := func(file bool) func(time.Time, int64) {
		return func(at time.Time, bytes int64) {
			if at.Before(before) {
				return
			}
			uses = append(uses, use{at, bytes, file})
			total += bytes
			if file {
				files += bytes
			}
		}
	}
	if err := errors.Join(cache.Uses(note(true)), trees.Uses(ctx, note(false))); err != nil {
		return before, 0, err
	}
	slices.SortFunc(uses, func(a, b use) int { return a.at.Compare(b.at) })
	for _, u := range uses {
		if total <= max(limit, 0) && !u.at.Before(before) { // entries with the same time are removed together
			break
		}
		total -= u.bytes
		if u.file {
			files -= u.bytes
		}
		before = u.at.Add(time.Nanosecond)
	}
	if files == 0 {
		files = -1
	}
	return before, files, nil
}
