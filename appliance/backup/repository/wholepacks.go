package repository

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/kopia/kopia/repo/blob"
)

const (
	singleReads = 8 // reads of a pack, before it is read entirely
	recentPacks = 4
)

// wholePacks serves kopia's rewrite of short packs, which reads the contents of one pack after the other, each with a
// request. It keeps the last few packs of which many were read.
type wholePacks struct {
	target *target

	mu     sync.Mutex
	reads  map[blob.ID]int // kept apart from recent, so that packs with few reads do not evict a loaded one
	recent []*recentPack
}

type recentPack struct {
	id   blob.ID
	load func() ([]byte, error)
}

// get returns nil if a place should be read by itself.
func (w *wholePacks) get(ctx context.Context, at place) ([]byte, error) {
	load := w.loader(ctx, at.pack)
	if load == nil {
		return nil, nil
	}
	data, err := load()
	if errors.Is(err, blob.ErrBlobNotFound) {
		return nil, err
	}
	if at.end() > int64(len(data)) {
		return nil, nil
	}
	return data[at.offset:at.end()], nil
}

// loader counts a read, and returns the function that loads its pack, or nil.
func (w *wholePacks) loader(ctx context.Context, id blob.ID) func() ([]byte, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.reads == nil {
		w.reads = map[blob.ID]int{}
	}
	w.reads[id]++
	if w.reads[id] <= singleReads {
		return nil
	}
	i := slices.IndexFunc(w.recent, func(p *recentPack) bool { return p.id == id })
	if i < 0 {
		load := sync.OnceValues(func() ([]byte, error) {
			var out packBuffer
			if err := w.target.GetBlob(ctx, id, 0, -1, &out); err != nil {
				return nil, err
			}
			return out.Bytes(), nil
		})
		w.recent = slices.Delete(w.recent, 0, max(len(w.recent)+1-recentPacks, 0))
		i = len(w.recent)
		w.recent = append(w.recent, &recentPack{id: id, load: load})
	}
	return w.recent[i].load
}

type packBuffer struct{ bytes.Buffer }

func (b *packBuffer) Length() int { return b.Len() }
