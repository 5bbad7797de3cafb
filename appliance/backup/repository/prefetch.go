package repository

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"maps"
	"slices"
	"sync"

	"github.com/kopia/kopia/repo/blob"
	"github.com/kopia/kopia/repo/content"
	"github.com/kopia/kopia/repo/object"
	"golang.org/x/sync/errgroup"
)

const (
	// windowSize is the number of bytes that are read ahead. To finish a pack, a window may grow to twice that.
	windowSize = 16 << 20
	itemSize   = 400 // bytes that an item of a window needs besides its content

	maxGap           = 128 << 10 // bytes between two contents that are read to save a request
	parallelRequests = 16
)

// place is a range of bytes in a pack.
type place struct {
	pack           blob.ID
	offset, length int64
}

func (p place) end() int64 { return p.offset + p.length }

func placeOf(c content.Info) place {
	return place{c.PackBlobID, int64(c.PackOffset), int64(c.PackedLength)}
}

func comparePlaces(a, b place) int {
	return cmp.Or(cmp.Compare(a.pack, b.pack), cmp.Compare(a.offset, b.offset))
}

// prefetched is the contents that were read ahead, as they are stored. Those of a missing pack are nil. It lives in the
// context of one window, and so cannot hide later damage, as a cache would.
type prefetched map[place][]byte

type prefetchedKey struct{}

func prefetchedIn(ctx context.Context) prefetched {
	p, _ := ctx.Value(prefetchedKey{}).(prefetched)
	return p
}

// readAhead visits items in order. It first fetches the contents of many of them, with few requests for each pack, and
// passes them in the context. needs returns the object of an item, which may be empty, and the bytes that it holds.
func readAhead[T any](
	ctx context.Context, r *Repository, items iter.Seq2[T, error], needs func(T) (object.ID, int),
	visit func(context.Context, T) error,
) error {
	var queue []T
	w := newWindow()
	drain := func() error {
		fetched, err := r.fetch(ctx, slices.SortedFunc(maps.Keys(w.places), comparePlaces))
		loaded := context.WithValue(ctx, prefetchedKey{}, fetched)
		for i := 0; i < len(queue) && err == nil; i++ {
			err = cmp.Or(visit(loaded, queue[i]), ctx.Err())
		}
		queue = nil
		w = newWindow()
		return err
	}
	for item, err := range items {
		if err != nil {
			return cmp.Or(drain(), err)
		}
		id, size := needs(item)
		at := r.locate(ctx, id)
		if w.endsBefore(at) {
			if err := drain(); err != nil {
				return err
			}
		}
		queue = append(queue, item)
		w.add(at, size)
	}
	return drain()
}

// each yields the items of a slice.
func each[T any](items []T) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		for _, item := range items {
			if !yield(item, nil) {
				return
			}
		}
	}
}

// locate returns the place of an object, or of the list of its contents. It is empty if that is unknown; a read of the
// object then has the cause.
func (r *Repository) locate(ctx context.Context, id object.ID) place {
	for list, indirect := id.IndexObjectID(); indirect; list, indirect = id.IndexObjectID() {
		id = list
	}
	if id == object.EmptyID {
		return place{}
	}
	first, _, _ := id.ContentID()
	info, _ := r.kopia.ContentInfo(ctx, first)
	return placeOf(info)
}

// window is the places that are fetched together.
type window struct {
	places map[place]bool
	packs  map[blob.ID]bool
	size   int64 // bytes
}

func newWindow() *window {
	return &window{places: map[place]bool{}, packs: map[blob.ID]bool{"": true}}
}

func (w *window) endsBefore(next place) bool {
	return w.size >= 2*windowSize || w.size >= windowSize && !w.packs[next.pack]
}

func (w *window) add(p place, extra int) {
	w.size += itemSize + int64(extra)
	if p.length > 0 && !w.places[p] {
		w.places[p] = true
		w.packs[p.pack] = true
		w.size += p.length
	}
}

// fetch reads sorted places. It omits those that a truncated pack may not have.
func (r *Repository) fetch(ctx context.Context, places []place) (prefetched, error) {
	var mu sync.Mutex
	out := make(prefetched, len(places))
	reading, ctx := errgroup.WithContext(ctx)
	reading.SetLimit(parallelRequests)
	for s := range spans(places) {
		reading.Go(func() error {
			first := s.places[0]
			last := s.places[len(s.places)-1]
			err := r.target.GetBlob(ctx, first.pack, first.offset, last.end()-first.offset, s)
			mu.Lock()
			defer mu.Unlock()
			switch {
			case err == nil:
				for i, p := range s.places {
					out[p] = s.data[i]
				}
			case errors.Is(err, blob.ErrBlobNotFound):
				for _, p := range s.places {
					out[p] = nil
				}
			case errors.As(err, &outage{}):
				return err
			}
			return nil
		})
	}
	return out, reading.Wait()
}

// span receives the range of a pack that has some places, and keeps only their bytes.
type span struct {
	places   []place
	data     [][]byte // contents of each place
	received int64
	next     int // the first place that is incomplete
}

// spans groups sorted places into requests.
func spans(places []place) iter.Seq[*span] {
	return func(yield func(*span) bool) {
		for start, end := 0, 1; start < len(places); end++ {
			if end < len(places) && places[end].pack == places[start].pack {
				if gap := places[end].offset - places[end-1].end(); gap >= 0 && gap <= maxGap {
					continue
				}
			}
			if !yield(&span{places: places[start:end], data: make([][]byte, end-start)}) {
				return
			}
			start = end
		}
	}
}

func (s *span) Length() int { return int(s.received) }

func (s *span) Reset() {
	s.received = 0
	s.next = 0
	clear(s.data)
}

func (s *span) Write(p []byte) (int, error) {
	start := s.places[0].offset + s.received
	end := start + int64(len(p))
	for ; s.next < len(s.places) && s.places[s.next].offset < end; s.next++ {
		at := s.places[s.next]
		if s.data[s.next] == nil {
			s.data[s.next] = make([]byte, 0, at.length)
		}
		s.data[s.next] = append(s.data[s.next], p[max(at.offset, start)-start:min(at.end(), end)-start]...)
		if at.end() > end {
			break
		}
	}
	s.received += int64(len(p))
	return len(p), nil
}

// readContents calls a function with the data or the error of each content, and reads each pack once. It returns only
// errors that are no evidence of damage.
func (r *Repository) readContents(ctx context.Context, ids []content.ID, visit func(content.ID, []byte, error)) error {
	type located struct {
		id content.ID
		at place
	}
	sorted := make([]located, len(ids))
	for i, id := range ids {
		sorted[i] = located{id, r.locate(ctx, object.DirectObjectID(id))}
	}
	slices.SortFunc(sorted, func(a, b located) int { return comparePlaces(a.at, b.at) })
	needs := func(c located) (object.ID, int) { return object.DirectObjectID(c.id), 0 }
	return readAhead(ctx, r, each(sorted), needs, func(ctx context.Context, c located) error {
		data, err := r.contents.GetContent(ctx, c.id)
		if ctx.Err() != nil || errors.As(err, &outage{}) {
			return cmp.Or(ctx.Err(), err)
		}
		visit(c.id, data, err)
		return nil
	})
}
