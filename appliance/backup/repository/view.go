package repository

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/kopia/kopia/repo/blob"
)

// view is the target as kopia sees it. A request that fails aborts the operation, because kopia would not end: it
// repeats a list of the index for ever, and a failed pack for each further content.
type view struct {
	*target
	readOnly bool
	cache    *indexCache // may be nil

	mu      sync.Mutex
	pinned  bool               // lists of the index are answered from listing
	listing []blob.Metadata    // blobs of the index
	overlay map[blob.ID][]byte // repairs of the index of a read-only repository
}

// Close leaves the connection to the [Repository].
func (v *view) Close(context.Context) error { return nil }

// pin lists the entire index, and answers kopia's many lists of it from the result.
func (v *view) pin(ctx context.Context) (_ []blob.Metadata, err error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if !v.pinned {
		v.listing, err = v.list(ctx, indexPrefix)
		v.pinned = err == nil
	}
	return v.listing, err
}

// unpin returns to the target's lists, unless a repair is missing from them.
func (v *view) unpin() {
	v.mu.Lock()
	defer v.mu.Unlock()
	if len(v.overlay) == 0 {
		v.pinned = false
		v.listing = nil
	}
}

// addToIndex writes a blob of the index. A read-only repository keeps it in memory.
func (v *view) addToIndex(ctx context.Context, id blob.ID, data []byte) (err error) {
	if v.readOnly {
		_, err = v.pin(ctx)
	} else {
		err = v.target.PutBlob(ctx, id, &buffer{data}, blob.PutOptions{})
	}
	if err != nil {
		return err
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.readOnly {
		v.overlay[id] = data
	}
	if v.pinned {
		v.listing = append(v.listing, blob.Metadata{BlobID: id, Length: int64(len(data)), Timestamp: time.Now()})
	}
	return nil
}

func (v *view) GetBlob(ctx context.Context, id blob.ID, offset, length int64, out blob.OutputBuffer) error {
	data, err := v.fromMemory(ctx, place{id, offset, length})
	if err != nil {
		return err
	}
	if data == nil {
		return v.target.GetBlob(ctx, id, offset, length, out)
	}
	out.Reset()
	_, err = out.Write(data)
	return err
}

// fromMemory returns nil for bytes that need a request of their own.
func (v *view) fromMemory(ctx context.Context, at place) ([]byte, error) {
	data, fetched := prefetchedIn(ctx)[at]
	switch c := cleanupIn(ctx); {
	case fetched && data == nil:
		return nil, blob.ErrBlobNotFound
	case fetched:
		return data, nil
	case v.cache.covers(at):
		return v.cache.get(ctx, v.target, at.pack)
	case c != nil && isPack(at.pack) && at.length > 0:
		return c.packs.get(ctx, at)
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.overlay[at.pack], nil
}

func (v *view) ListBlobs(ctx context.Context, prefix blob.ID, visit func(blob.Metadata) error) error {
	v.mu.Lock()
	pinned := v.pinned
	blobs := slices.Clone(v.listing)
	v.mu.Unlock()
	if pinned && strings.HasPrefix(string(prefix), indexPrefix) {
		isOther := func(m blob.Metadata) bool { return !strings.HasPrefix(string(m.BlobID), string(prefix)) }
		return visitAll(slices.DeleteFunc(blobs, isOther), visit)
	}
	blobs, err := v.list(ctx, prefix)
	if err != nil {
		abort(ctx, fmt.Errorf("cannot list the target: %w", err))
		return err
	}
	return visitAll(blobs, visit)
}

func (v *view) PutBlob(ctx context.Context, id blob.ID, data blob.Bytes, options blob.PutOptions) error {
	err := v.target.PutBlob(ctx, id, data, options)
	if err != nil {
		abort(ctx, fmt.Errorf("cannot write %s: %w", id, err))
	}
	return err
}

// DeleteBlob reports a failure only by the abort. Kopia's workers exit at an error, and it waits for them for ever.
func (v *view) DeleteBlob(ctx context.Context, id blob.ID) error {
	if c := cleanupIn(ctx); isPack(id) && (c == nil || !c.garbage[id]) {
		return nil
	}
	if err := v.target.DeleteBlob(ctx, id); err != nil {
		abort(ctx, fmt.Errorf("cannot delete %s: %w", id, err))
	}
	return nil
}

// cleanup is in the context of kopia's maintenance.
type cleanup struct {
	// garbage is the only packs that it may delete. Another one looks unused if it has arrived since the inspection, as
	// in a copy that is in progress, or if a blob of the index has vanished since then.
	garbage map[blob.ID]bool
	packs   wholePacks
}

type cleanupKey struct{}

func cleanupIn(ctx context.Context) *cleanup {
	c, _ := ctx.Value(cleanupKey{}).(*cleanup)
	return c
}
