package repository

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/kopia/kopia/repo"
	"github.com/kopia/kopia/repo/blob"
	"github.com/kopia/kopia/repo/content"
	"github.com/kopia/kopia/repo/object"
)

const maxMissing = 100_000 // contents that one check records

const repairAdvice = "if the target is an unfinished copy or has lost files, put them back; " +
	"otherwise roost backup run replaces the data that the site still has, " +
	"and with --forget-damaged it deletes the backups that remain incomplete"

// ErrIncomplete reports that a part of the list of backups is damaged.
var ErrIncomplete = errors.New("some backups cannot be listed")

// inspection is the result of a comparison of the index with the target.
type inspection struct {
	*inventory
	lost       map[content.ID]bool // contents that cannot be read
	recorded   map[content.ID]bool // those that were recorded before
	discovered int                 // the number of those that are new, and not deleted
}

// inspect repairs the index, and brings the record of damaged contents up to date. Backups consult only the index and
// that record, and would otherwise refer to a lost pack until a verification reaches their item.
func (r *Repository) inspect(ctx context.Context) (*inspection, error) {
	if err := r.checkWritable(ctx); err != nil {
		return nil, err
	}
	r.contents.searched = false
	packs, err := r.reindex(ctx, false)
	if err != nil {
		return nil, err
	}
	recorded, err := r.loadDamage(ctx)
	if err != nil {
		return nil, err
	}
	found := &inspection{inventory: packs, lost: map[content.ID]bool{}}
	var discovered, present []content.ID
	err = r.kopia.ContentReader().IterateContents(ctx, content.IterateOptions{IncludeDeleted: true},
		func(c content.Info) error {
			switch id := c.ContentID; {
			case packs.sizes[c.PackBlobID] < placeOf(c).end():
				found.lost[id] = true
				if !c.Deleted && !recorded.contents[id] && len(discovered) < maxMissing {
					discovered = append(discovered, id)
				}
			case recorded.contents[id]:
				present = append(present, id)
			}
			return nil
		})
	if err != nil {
		return nil, err
	}
	err = r.readContents(ctx, present, func(id content.ID, _ []byte, err error) { // a pack may have been put back
		if err != nil {
			found.lost[id] = true
		}
	})
	if err != nil {
		return nil, err
	}
	found.discovered = len(discovered)
	recorded.keepOnly(found.lost)
	found.recorded = recorded.contents
	err = r.write(ctx, func(ctx context.Context, w repo.DirectRepositoryWriter) error {
		return r.dropRepaired(ctx, w, recorded)
	})
	return found, cmp.Or(err, r.recordDamage(ctx, discovered))
}

// checkConsistency returns an error unless the index and the list of backups are complete, and the target has lost
// nothing since the last time. It reports a repair once, because the target may be a copy that is still growing.
func (r *Repository) checkConsistency(found *inspection) error {
	repairs := r.repairs.Swap(0)
	switch {
	case r.catalog.check() != nil:
		return r.catalog.check()
	case len(found.unreadable) > 0:
		return fmt.Errorf("the pack %s is damaged, and may contain backups; %s", found.unreadable[0], repairAdvice)
	case found.discovered > 0:
		return fmt.Errorf("the target has lost %d chunks; %s", found.discovered, repairAdvice)
	case repairs > 0:
		return errors.New("the index was incomplete, and has been rebuilt from the packs; check the target's disks, " +
			"or finish its copy, and then use roost backup run")
	}
	return nil
}

// ForgetDamaged deletes the backups that cannot be restored entirely, and those that cannot be listed, so that
// [Repository.Prune] frees space again. It returns the former. It knows of damage within a pack only after
// [Repository.Verify] has found that.
func (r *Repository) ForgetDamaged(ctx context.Context) (forgotten []*Backup, err error) {
	defer wrap(&err, "delete the damaged backups")
	ctx, end := abortable(ctx)
	defer end(&err)
	found, err := r.inspect(ctx)
	if err != nil {
		return nil, err
	}
	damaged, err := r.damagedSnapshots(ctx, found.lost)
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
	r.repairs.Store(0)
	slices.SortFunc(forgotten, compareBackups)
	return forgotten, nil
}

// damagedSnapshots surveys each snapshot by itself, without the directories that it shares with an intact one.
func (r *Repository) damagedSnapshots(ctx context.Context, lost map[content.ID]bool) (out []*record, _ error) {
	intact := map[object.ID]bool{}
	for _, snapshot := range r.catalog.snapshots() {
		s := r.newSurvey(lost)
		s.intact = intact
		if err := s.walk(ctx, snapshot); err != nil {
			return nil, err
		}
		if s.cause == nil {
			maps.Copy(intact, s.visited)
		} else {
			out = append(out, snapshot)
		}
	}
	return out, nil
}
