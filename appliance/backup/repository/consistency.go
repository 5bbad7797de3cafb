package repository

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/kopia/kopia/repo"
	"github.com/kopia/kopia/repo/content"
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
	recorded   map[content.ID]bool // contents that were recorded before
	discovered int                 // the number of those that are new, and not deleted
	returned   bool                // contents that were recorded as lost can be read again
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
	found.returned = recorded.repaired && r.catalog.check() == nil // otherwise the record keeps them for now
	err = r.write(ctx, func(ctx context.Context, w repo.DirectRepositoryWriter) error {
		return r.dropRepaired(ctx, w, recorded)
	})
	recordErr := r.recordDamage(ctx, discovered)
	return found, cmp.Or(err, recordErr)
}

// recordSuspects records those of the suspects of a survey that are new. The next inspection drops the readable ones.
func (r *Repository) recordSuspects(ctx context.Context, found *inspection, suspects []content.ID) error {
	unrecorded := slices.DeleteFunc(suspects, func(id content.ID) bool { return found.recorded[id] })
	return r.recordDamage(ctx, unrecorded[:min(len(unrecorded), maxMissing)])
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
