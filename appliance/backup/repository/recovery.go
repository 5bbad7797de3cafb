package repository

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/kopia/kopia/repo"
	"github.com/kopia/kopia/repo/blob"
	"github.com/kopia/kopia/repo/content"
	"github.com/kopia/kopia/repo/content/index"
	"github.com/kopia/kopia/repo/format"
	"github.com/kopia/kopia/repo/manifest"
	"golang.org/x/sync/errgroup"
)

const parallelPacks = 4 // packs whose own indexes are read at once; a long one needs the entire pack

// openIndex opens kopia's repository. It first replaces an index with damaged or missing blobs.
func (r *Repository) openIndex(ctx context.Context, c *Config) (err error) {
	ctx, end := abortable(ctx)
	defer end(&err)
	blobs, err := r.view.pin(ctx)
	if err != nil {
		return withAdvice(err)
	}
	defer r.view.unpin()
	r.view.cache = openIndexCache(c.IndexCache, blobs)
	found := parseLayout(blobs)
	var failure error
	if !found.hasGap() {
		failure = r.openKopia(ctx, c)
		if errors.As(failure, &outage{}) || failure == nil && len(found.sets) > 0 {
			return failure
		}
	}
	if r.kopia == nil {
		if err := r.replaceIndex(ctx, c.Password, found, failure); err != nil {
			return err
		}
		if err := r.openKopia(ctx, c); err != nil {
			return err
		}
	}
	_, err = r.reindex(ctx, false)
	return err
}

// replaceIndex supersedes the entire index by a checkpoint of its intact sets. It returns kopia's failure to open the
// repository, if there was one that no damaged set explains.
func (r *Repository) replaceIndex(ctx context.Context, password string, found layout, failure error) error {
	keys, err := format.NewManager(ctx, r.view, "", format.DefaultRepositoryBlobCacheDuration, password, r.clock.now)
	if err != nil {
		return cmp.Or(failure, err)
	}
	store := indexStore{r.view, keys}
	intact, damage, err := store.read(ctx, found.sets)
	if err != nil || damage == nil && failure != nil {
		return cmp.Or(err, failure)
	}
	if damage != nil {
		r.repairs.Add(1)
	}
	last := found.epoch + 1
	for _, s := range found.sets {
		last = max(last, s.last+1)
	}
	if err := store.settle(ctx, last); err != nil {
		return err
	}
	return store.writeCheckpoint(ctx, 0, last, intact)
}

// inventory is the packs of a target.
type inventory struct {
	sizes      map[blob.ID]int64
	garbage    map[blob.ID]bool // packs whose contents are all deleted or superseded, or were never indexed
	unreadable []blob.ID        // packs that may have backups, of which the index has no trace
}

// reindex adds the entries that the index has lost, from the copy that each pack has of its own.
//
// The entries of a pack reach the index together, so only a pack without a live one can be affected. Such a pack is
// garbage if the index has an entry for each of its contents that is at least as new, usually a deletion.
//
// With revive, reindex also restores the deleted contents that still exist. They may have looked unused only because a
// backup was missing at that time. Otherwise the next collection deletes them again.
func (r *Repository) reindex(ctx context.Context, revive bool) (_ *inventory, err error) {
	defer wrap(&err, "compare the index with the packs")
	packs, finished, err := r.listPacks(ctx)
	if err != nil {
		return nil, err
	}
	if err := r.kopia.Refresh(ctx); err != nil {
		return nil, err
	}
	x := &reindexing{Repository: r, inventory: packs, revive: revive, live: map[blob.ID]bool{}, added: index.Builder{}}
	err = r.kopia.ContentReader().IterateContents(ctx, content.IterateOptions{IncludeDeleted: true},
		func(c content.Info) error {
			x.live[c.PackBlobID] = x.live[c.PackBlobID] || !c.Deleted
			return nil
		})
	if err != nil {
		return nil, err
	}
	for id := range packs.sizes {
		packs.garbage[id] = !x.live[id]
	}
	return packs, x.run(ctx, finished)
}

// listPacks returns all packs, and those whose sessions have ended. The others are not in the index yet.
func (r *Repository) listPacks(ctx context.Context) (all *inventory, finished []blob.ID, _ error) {
	all = &inventory{sizes: map[blob.ID]int64{}, garbage: map[blob.ID]bool{}}
	for _, prefix := range content.PackBlobIDPrefixes {
		packs, err := r.target.list(ctx, prefix)
		if err != nil {
			return nil, nil, err
		}
		for _, m := range packs {
			all.sizes[m.BlobID] = m.Length
		}
	}
	markers, err := r.target.list(ctx, content.BlobIDPrefixSession)
	active := map[content.SessionID]bool{}
	for _, m := range markers {
		active[content.SessionIDFromBlobID(m.BlobID)] = true
	}
	for id := range all.sizes {
		if !active[content.SessionIDFromBlobID(id)] {
			finished = append(finished, id)
		}
	}
	return all, finished, err
}

// reindexing is one comparison of the index with the packs.
type reindexing struct {
	*Repository
	*inventory
	revive  bool
	live    map[blob.ID]bool // for each pack that kopia would keep: whether it has a content that is not deleted
	entries index.Merged     // entries with the deletions that kopia hides

	mu    sync.Mutex
	added index.Builder
}

func (x *reindexing) run(ctx context.Context, packs []blob.ID) error {
	suspects, err := x.suspects(ctx, packs)
	if err != nil || len(suspects) == 0 {
		return err
	}
	_, w, err := x.kopia.NewDirectWriter(ctx, repo.WriteSessionOptions{})
	if err != nil {
		return err
	}
	defer w.Close(ctx) // it writes nothing
	reading, limited := errgroup.WithContext(ctx)
	reading.SetLimit(parallelPacks)
	for _, id := range suspects {
		reading.Go(func() error {
			entries, err := w.ContentManager().RecoverIndexFromPackBlob(limited, id, x.sizes[id], false)
			if errors.As(err, &outage{}) {
				return err
			}
			return x.add(limited, id, entries, err)
		})
	}
	if err := reading.Wait(); err != nil {
		return err
	}
	return x.flush(ctx)
}

// suspects returns the packs whose own indexes must be read. It loads the entries if there are any.
func (x *reindexing) suspects(ctx context.Context, packs []blob.ID) (out []blob.ID, _ error) {
	selectPacks := func(withDeletions map[blob.ID]bool) (out []blob.ID) {
		for _, id := range packs {
			if !x.live[id] || withDeletions[id] {
				out = append(out, id)
			}
		}
		return out
	}
	if !x.revive && len(selectPacks(nil)) == 0 {
		return nil, nil
	}
	inUse, err := x.indexInUse(ctx)
	if err != nil {
		return nil, err
	}
	var damage error
	x.entries, damage, err = x.indexStore().read(ctx, inUse.sets)
	if damage != nil || err != nil {
		return nil, cmp.Or(damage, err)
	}
	withDeletions := map[blob.ID]bool{}
	if x.revive {
		err = x.entries.Iterate(index.AllIDs, func(c content.Info) error {
			withDeletions[c.PackBlobID] = withDeletions[c.PackBlobID] || c.Deleted
			return nil
		})
	}
	return selectPacks(withDeletions), err
}

// add adds the missing entries of a pack, or records that they could not be read.
func (x *reindexing) add(ctx context.Context, pack blob.ID, entries []content.Info, failure error) error {
	x.mu.Lock()
	defer x.mu.Unlock()
	if failure != nil {
		_, kept := x.live[pack]
		if !kept && pack[:1] == content.PackBlobIDPrefixSpecial && !errors.Is(failure, blob.ErrBlobNotFound) {
			x.unreadable = append(x.unreadable, pack)
		}
		return nil
	}
	before := len(x.added)
	for _, entry := range entries {
		var known content.Info
		found, err := x.entries.GetInfo(entry.ContentID, &known)
		switch {
		case err != nil:
			return err
		case !found || known.TimestampSeconds < entry.TimestampSeconds:
			x.added.Add(entry)
		case x.revive && known.Deleted && known.TimestampSeconds <= x.clock.watermark.Load() &&
			entry.PackBlobID == pack && entry.ContentID.Prefix() != manifest.ContentPrefix:
			entry.Deleted = false
			entry.TimestampSeconds = x.clock.now().Unix()
			x.added.Add(entry)
		}
	}
	if len(x.added) > before {
		delete(x.garbage, pack)
	}
	if len(x.added) < shardEntries {
		return nil
	}
	return x.flush(ctx)
}

func (x *reindexing) flush(ctx context.Context) error {
	if len(x.added) == 0 {
		return nil
	}
	inUse, err := x.indexInUse(ctx)
	if err != nil {
		return err
	}
	if err := x.indexStore().writeLoose(ctx, inUse.epoch, x.added); err != nil {
		return err
	}
	x.repairs.Add(1)
	clear(x.added)
	return x.kopia.Refresh(ctx)
}

// contents reads the contents of a repository. The first one that is missing makes it search the packs.
type contents struct {
	*Repository

	mu       sync.Mutex
	searched bool
}

// search returns nil if a failed read should be repeated.
func (c *contents) search(ctx context.Context, failure error) error {
	if !errors.Is(failure, content.ErrContentNotFound) && !errors.Is(failure, blob.ErrBlobNotFound) {
		return failure
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.searched { // perhaps after the read
		return nil
	}
	err := c.loadWatermark(ctx)
	if err == nil {
		_, err = c.reindex(ctx, true)
	}
	if err != nil {
		return outage{fmt.Errorf("%v, and %w", failure, err)}
	}
	c.searched = true
	return nil
}

func (c *contents) ContentInfo(ctx context.Context, id content.ID) (content.Info, error) {
	info, err := c.kopia.ContentInfo(ctx, id)
	if err == nil {
		return info, nil
	}
	if err := c.search(ctx, err); err != nil {
		return info, err
	}
	return c.kopia.ContentInfo(ctx, id)
}

func (c *contents) GetContent(ctx context.Context, id content.ID) ([]byte, error) {
	defer c.target.reportProgress()
	data, err := c.kopia.ContentReader().GetContent(ctx, id)
	if err == nil {
		return data, nil
	}
	if err := c.search(ctx, err); err != nil {
		return nil, err
	}
	return c.kopia.ContentReader().GetContent(ctx, id)
}

// PrefetchContents completes kopia's interface, which does not call it to read an object.
func (*contents) PrefetchContents(context.Context, []content.ID, string) []content.ID { return nil }
