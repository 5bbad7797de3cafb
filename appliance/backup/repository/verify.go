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
)

// ErrDamaged reports that a backup cannot be restored entirely.
var ErrDamaged = errors.New("it is damaged")

// Verify reads and authenticates all content of a backup. Unless the repository is read-only, it records the damaged
// files and chunks there, because deduplication would pass them on to every later backup.
func (r *Repository) Verify(ctx context.Context, b *Backup) (err error) {
	defer wrap(&err, "verify backup "+b.ID)
	ctx, end := abortable(ctx)
	defer end(&err)
	s := r.newSurvey(nil)
	if err := s.walk(ctx, &record{root: b.root, directory: true}); err != nil {
		return err
	}
	var unread, damaged []content.ID
	for id, read := range s.used {
		if !read {
			unread = append(unread, id)
		}
	}
	cause := s.cause
	err = r.readContents(ctx, unread, func(id content.ID, _ []byte, failure error) {
		if failure != nil && !errors.Is(failure, content.ErrContentNotFound) { // no backup would refer to that
			damaged = append(damaged, id)
		}
		cause = cmp.Or(cause, failure)
	})
	if err != nil || cause == nil {
		return err
	}
	if err := r.checkPresent(ctx); err != nil {
		return err
	}
	err = fmt.Errorf("%w; %s; the cause is: %v", ErrDamaged, repairAdvice, cause)
	recordErr := r.recordDamage(ctx, damaged)
	return errors.Join(err, recordErr)
}

// damageType is the type of the manifests that list damaged contents. frozen: part of the format
const damageType = "roost-damage"

func damageLabels() map[string]string { return map[string]string{manifest.TypeLabelKey: damageType} }

func (r *Repository) recordDamage(ctx context.Context, ids []content.ID) error {
	if len(ids) == 0 || r.view.readOnly {
		return nil
	}
	return r.write(ctx, func(ctx context.Context, w repo.DirectRepositoryWriter) error {
		_, err := w.PutManifest(ctx, damageLabels(), ids)
		return err
	})
}

// damage is the contents that are known to be damaged.
type damage struct {
	manifests []manifest.ID

	mu       sync.Mutex
	contents map[content.ID]bool
	repaired bool
}

func (r *Repository) loadDamage(ctx context.Context) (*damage, error) {
	if err := r.loadCatalog(ctx); err != nil {
		return nil, err
	}
	d := &damage{contents: map[content.ID]bool{}}
	for _, m := range r.catalog.current(r.catalog.damage) {
		d.manifests = append(d.manifests, m.id)
		for _, id := range m.damage {
			d.contents[id] = true
		}
	}
	return d, nil
}

// keepOnly counts all other contents as repaired.
func (d *damage) keepOnly(lost map[content.ID]bool) {
	for id := range d.contents {
		if !lost[id] {
			delete(d.contents, id)
			d.repaired = true
		}
	}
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
	contents, err := contentsOf(ctx, w.ContentManager(), id)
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

// dropRepaired removes the repaired contents from the record. Kopia deletes no manifest while one is unreadable.
func (r *Repository) dropRepaired(ctx context.Context, w repo.RepositoryWriter, d *damage) (err error) {
	if !d.repaired || r.catalog.check() != nil {
		return nil
	}
	if len(d.contents) > 0 {
		_, err = w.PutManifest(ctx, damageLabels(), slices.Collect(maps.Keys(d.contents)))
	}
	for _, id := range d.manifests {
		deleteErr := r.clock.deleteManifest(ctx, w, id)
		err = cmp.Or(err, deleteErr)
	}
	return err
}
