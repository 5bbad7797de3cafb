package repository

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/kopia/kopia/repo"
	"github.com/kopia/kopia/repo/blob"
	"github.com/kopia/kopia/repo/content"
	"github.com/kopia/kopia/repo/object"
)

var errUnsettled = errors.New("nothing was deleted: the damage has changed since the last run; if the target is an " +
	"unfinished copy or was away, wait until it is complete; otherwise repeat the command, which first replaces the " +
	"data that the site still has")

// ForgetDamaged deletes the backups that cannot be restored entirely, and those that cannot be listed, so that
// [Repository.Prune] frees space again. It returns the former. It knows of damage within a pack only after
// [Repository.Verify] has found that.
//
// It deletes nothing, and fails, unless the damage is as it was recorded before. No backup has had the chance to repair
// new damage, and a target whose files come and go is being copied, or was away.
func (r *Repository) ForgetDamaged(ctx context.Context) (forgotten []*Backup, err error) {
	defer wrap(&err, "delete the damaged backups")
	ctx, end := abortable(ctx)
	defer end(&err)
	found, damaged, err := r.findLastingDamage(ctx)
	if err != nil {
		return nil, err
	}
	err = r.write(ctx, func(ctx context.Context, w repo.DirectRepositoryWriter) error {
		for _, id := range r.catalog.unreadable {
			if err := w.ContentManager().DeleteContent(ctx, id); err != nil {
				return err
			}
		}
		return blob.DeleteMultiple(ctx, r.target, found.unreadable, parallelRequests)
	})
	if err != nil {
		return nil, err
	}
	err = r.write(ctx, func(ctx context.Context, w repo.DirectRepositoryWriter) error {
		for _, snapshot := range damaged {
			if err := r.clock.deleteManifest(ctx, w, snapshot.id); err != nil {
				return err
			}
			if snapshot.backup != nil {
				forgotten = append(forgotten, snapshot.backup)
			}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	slices.SortFunc(forgotten, compareBackups)
	return forgotten, nil
}

// findLastingDamage returns the snapshots that are damaged at two looks, if both find the damage that was recorded.
func (r *Repository) findLastingDamage(ctx context.Context) (*inspection, []*record, error) {
	before, err := r.inspect(ctx)
	if err != nil {
		return nil, nil, err
	}
	if r.repairs.Swap(0) > 0 || before.discovered > 0 || before.returned {
		return nil, nil, errUnsettled
	}
	first, err := r.triage(ctx, before.lost, r.catalog.snapshots())
	if err != nil {
		return nil, nil, err
	}
	if err := r.recordSuspects(ctx, before, slices.Collect(maps.Keys(first.suspects))); err != nil {
		return nil, nil, err
	}
	after, err := r.inspect(ctx)
	if err != nil {
		return nil, nil, err
	}
	second, err := r.triage(ctx, after.lost, first.damaged)
	if err != nil {
		return nil, nil, err
	}
	if r.repairs.Swap(0) > 0 || !after.hasDamageOf(before) || len(second.damaged) != len(first.damaged) {
		return nil, nil, errUnsettled
	}
	return after, second.damaged, nil
}

// hasDamageOf reports whether an earlier inspection has found the same damage.
func (i *inspection) hasDamageOf(earlier *inspection) bool {
	isGrowing := func(pack blob.ID) bool {
		return !slices.Contains(earlier.unreadable, pack) || i.sizes[pack] != earlier.sizes[pack]
	}
	return maps.Equal(i.lost, earlier.lost) && !slices.ContainsFunc(i.unreadable, isGrowing)
}

// triage separates the damaged snapshots from the intact ones.
type triage struct {
	*Repository
	lost   map[content.ID]bool
	intact map[object.ID]bool

	damaged  []*record
	suspects map[content.ID]bool
}

func (r *Repository) triage(ctx context.Context, lost map[content.ID]bool, snapshots []*record) (*triage, error) {
	t := &triage{Repository: r, lost: lost, intact: map[object.ID]bool{}, suspects: map[content.ID]bool{}}
	item := func(snapshot *record) string { return cmp.Or(snapshot.backup, &Backup{}).Item }
	byItem := func(a, b *record) int { return cmp.Compare(item(a), item(b)) } // they share their damage
	return t, t.divide(ctx, slices.SortedFunc(slices.Values(snapshots), byItem))
}

// divide surveys snapshots together, because each survey needs several round trips, and halves a damaged group.
func (t *triage) divide(ctx context.Context, snapshots []*record) error {
	s := t.newSurvey(t.lost)
	s.intact = t.intact
	switch err := s.walk(ctx, snapshots...); {
	case err != nil:
		return err
	case s.cause == nil:
		maps.Copy(t.intact, s.visited)
		return nil
	case len(snapshots) == 1:
		t.damaged = append(t.damaged, snapshots[0])
		for _, id := range s.suspect {
			t.suspects[id] = true
		}
		return nil
	}
	half := len(snapshots) / 2
	if err := t.divide(ctx, snapshots[:half]); err != nil {
		return err
	}
	return t.divide(ctx, snapshots[half:])
}
