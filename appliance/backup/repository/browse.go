package repository

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sort"
	"strings"

	"github.com/kopia/kopia/repo/object"
)

// ErrNotInBackup reports that a backup has no such file, directory or chunk.
var ErrNotInBackup = errors.New("the backup does not have it")

// Browser reads parts of a backup's tree. It bisects the segments of the index, and keeps one of them.
type Browser struct {
	repository *Repository
	segments   []object.IndirectObjectEntry
	lasts      map[int]Bytes // last path of each segment that was read

	loaded  int // number of the segment with the entries
	entries []*Entry
}

// Browse returns a browser for a backup that has a tree.
func (r *Repository) Browse(ctx context.Context, b *Backup) (_ *Browser, err error) {
	defer wrap(&err, "read backup "+b.ID)
	segments, err := r.indexSegments(ctx, b)
	return &Browser{repository: r, segments: segments, lasts: map[int]Bytes{}, loaded: -1}, err
}

func (x *Browser) load(ctx context.Context, segment int) error {
	if segment == x.loaded {
		return nil
	}
	text, err := object.Open(ctx, x.repository.contents, x.segments[segment].Object)
	if err != nil {
		return err
	}
	defer text.Close()
	var entries []*Entry
	for e, err := range parseIndex(text) {
		if err != nil {
			return err
		}
		entries = append(entries, e)
		x.lasts[segment] = e.Path
	}
	x.loaded = segment
	x.entries = entries
	return nil
}

// seek returns the first entry at or after a path, or nil.
func (x *Browser) seek(ctx context.Context, path Bytes) (_ *Entry, err error) {
	reaches := func(segment int) bool {
		if _, known := x.lasts[segment]; !known && err == nil {
			err = x.load(ctx, segment)
		}
		return x.lasts[segment] >= path
	}
	segment := x.loaded
	isLater := len(x.entries) > 0 && x.entries[0].Path <= path
	switch {
	case isLater && reaches(segment):
	case isLater && segment+1 < len(x.segments) && reaches(segment+1):
		segment++
	default:
		segment = sort.Search(len(x.segments), reaches)
	}
	if err != nil || segment == len(x.segments) {
		return nil, err
	}
	if err := x.load(ctx, segment); err != nil {
		return nil, err
	}
	i, _ := slices.BinarySearchFunc(x.entries, path, func(e *Entry, p Bytes) int { return cmp.Compare(e.Path, p) })
	if i == len(x.entries) { // the tree is empty
		return nil, nil
	}
	return x.entries[i], nil
}

// Find returns the entry of a file or a directory. A path with a trailing slash is that of a directory, and the root's
// is empty. The common prefix of objects counts as a directory.
func (x *Browser) Find(ctx context.Context, path Bytes) (*Entry, error) {
	dir := path
	if path != "" && !strings.HasSuffix(string(path), "/") {
		if e, err := x.seek(ctx, path); err != nil || e != nil && e.Path == path {
			return e, err
		}
		dir += "/"
	}
	e, err := x.seek(ctx, dir)
	switch {
	case err != nil:
		return nil, err
	case dir != "" && (e == nil || !strings.HasPrefix(string(e.Path), string(dir))):
		return nil, fmt.Errorf("cannot find %.200q: %w", "/"+path, ErrNotInBackup)
	}
	return directoryAt(dir, e), nil
}

// directoryAt returns the entry of a directory, given the first one at or after its path, which may be nil.
func directoryAt(dir Bytes, first *Entry) *Entry {
	if first != nil && first.Path == dir && first.Type() == TypeDirectory {
		return first
	}
	return &Entry{Path: dir, Mode: TypeDirectory | 0o700}
}

// Children returns up to a number of the entries in a directory, from a path on. next is the path from which to
// continue, or empty.
func (x *Browser) Children(ctx context.Context, dir, from Bytes, limit int) (out []*Entry, next Bytes, err error) {
	for next = max(from, dir+"\x00"); ; {
		e, err := x.seek(ctx, next)
		if err != nil || e == nil || !strings.HasPrefix(string(e.Path), string(dir)) {
			return out, "", err
		}
		if len(out) == limit {
			return out, next, nil
		}
		next = e.Path + "\x00"
		if name, _, isBelow := strings.Cut(string(e.Path[len(dir):]), "/"); isBelow {
			e = directoryAt(dir+Bytes(name)+"/", e)
			next = dir + Bytes(name) + "0" // the byte after the slash
		}
		out = append(out, e)
	}
}

// Read visits an entry of [Browser.Find] and all below it, each with its content.
func (x *Browser) Read(ctx context.Context, top *Entry, visit func(*Entry, io.Reader) error) (err error) {
	ctx, end := abortable(ctx)
	defer end(&err)
	entries := func(yield func(*Entry, error) bool) {
		if !yield(top, nil) || top.Type() != TypeDirectory {
			return
		}
		for next := top.Path + "\x00"; ; {
			e, err := x.seek(ctx, next)
			if err != nil {
				yield(nil, err)
			}
			if e == nil || !strings.HasPrefix(string(e.Path), string(top.Path)) || !yield(e, nil) {
				return
			}
			next = e.Path + "\x00"
		}
	}
	return x.repository.readEntries(ctx, entries, visit)
}
