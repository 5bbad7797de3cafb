package repository

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/kopia/kopia/repo"
	"github.com/kopia/kopia/repo/content"
	"github.com/kopia/kopia/repo/manifest"
	"github.com/kopia/kopia/repo/object"
	"github.com/kopia/kopia/snapshot"
)

// ErrDamaged reports that a backup cannot be restored entirely.
var ErrDamaged = errors.New("it is damaged")

// Verify reads and authenticates all content of a backup. Unless the repository is read-only, it records the damaged
// files and chunks there, because deduplication would pass them on to every later backup.
func (r *Repository) Verify(ctx context.Context, b *Backup) (err error) {
	defer wrap(&err, "verify backup "+b.ID)
	v := &verification{Repository: r}
	err = v.check(ctx, &snapshot.DirEntry{Type: snapshot.EntryTypeDirectory, ObjectID: b.root})
	if err != nil || v.cause == nil {
		return err
	}
	if err := r.checkPresent(ctx); err != nil {
		return err
	}
	return errors.Join(fmt.Errorf("%w: %v", ErrDamaged, v.cause), r.recordDamage(ctx, v.damaged))
}

// verification collects the damage of a backup.
type verification struct {
	*Repository
	damaged []content.ID
	cause   error
}

// check reads a file, or a directory with all its entries. It returns only errors that are no evidence of damage.
func (v *verification) check(ctx context.Context, e *snapshot.DirEntry) error {
	contents, failure := contentsOf(ctx, v.kopia, e.ObjectID)
	for _, id := range contents {
		if _, err := v.kopia.ContentReader().GetContent(ctx, id); errors.As(err, &outage{}) {
			return err
		} else if err != nil {
			v.damaged, failure = append(v.damaged, id), err
		}
	}
	var entries directory
	if failure == nil && e.Type == snapshot.EntryTypeDirectory {
		entries, failure = v.readDirectory(ctx, e.ObjectID)
	}
	if ctx.Err() != nil || errors.As(failure, &outage{}) {
		return cmp.Or(ctx.Err(), failure)
	}
	v.cause = cmp.Or(v.cause, failure)
	for _, name := range slices.Sorted(maps.Keys(entries)) {
		if err := v.check(ctx, entries[name]); err != nil {
			return err
		}
	}
	return nil
}

// contentsOf returns the contents of an object. If its list of them is unreadable, it returns that with the error.
func contentsOf(ctx context.Context, r repo.Repository, id object.ID) ([]content.ID, error) {
	contents, err := r.VerifyObject(ctx, id)
	if list, indirect := id.IndexObjectID(); err != nil && indirect {
		contents, _ = contentsOf(ctx, r, list)
	}
	return contents, err
}

// damageLabels are those of the manifests that list damaged contents. frozen: part of the format
func damageLabels() map[string]string {
	return map[string]string{manifest.TypeLabelKey: "roost-damage"}
}

func (r *Repository) recordDamage(ctx context.Context, ids []content.ID) error {
	if len(ids) == 0 || r.kopia.ClientOptions().ReadOnly {
		return nil
	}
	return r.write(ctx, func(ctx context.Context, w repo.DirectRepositoryWriter) error {
		_, err := w.PutManifest(ctx, damageLabels(), ids)
		return err
	})
}

// damage is the contents that are known to be damaged.
type damage struct {
	manifests []*manifest.EntryMetadata

	mu       sync.Mutex
	contents map[content.ID]bool
	repaired bool
}

func (r *Repository) loadDamage(ctx context.Context) (d *damage, err error) {
	d = &damage{contents: map[content.ID]bool{}}
	d.manifests, err = r.kopia.FindManifests(ctx, damageLabels())
	for _, m := range d.manifests {
		var ids []content.ID
		if _, err := r.kopia.GetManifest(ctx, m.ID, &ids); err != nil {
			return nil, err
		}
		for _, id := range ids {
			d.contents[id] = true
		}
	}
	return d, err
}

func (d *damage) affects(ids []content.ID) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.ContainsFunc(ids, func(id content.ID) bool { return d.contents[id] })
}

// repairing writes an object. If it was deduplicated with damaged contents, it writes those again, which also repairs
// the earlier backups that have them.
func (d *damage) repairing(
	ctx context.Context, w repo.DirectRepositoryWriter, write func() (object.ID, error),
) (object.ID, error) {
	id, err := write()
	if err != nil || len(d.manifests) == 0 {
		return id, err
	}
	contents, err := contentsOf(ctx, w, id)
	if !d.affects(contents) {
		return id, err
	}
	err = nil
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, c := range contents {
		if d.contents[c] {
			err = cmp.Or(err, w.ContentManager().DeleteContent(ctx, c))
			delete(d.contents, c)
		}
	}
	d.repaired = true
	id, writeErr := write()
	return id, cmp.Or(err, writeErr)
}

// dropRepaired removes the repaired contents from the record.
func (d *damage) dropRepaired(ctx context.Context, w repo.RepositoryWriter, c *clock) (err error) {
	if !d.repaired {
		return nil
	}
	if len(d.contents) > 0 {
		_, err = w.PutManifest(ctx, damageLabels(), slices.Collect(maps.Keys(d.contents)))
	}
	for _, m := range d.manifests {
		err = cmp.Or(err, c.deleteManifest(ctx, w, m.ID))
	}
	return err
}
