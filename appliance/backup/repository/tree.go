package repository

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"iter"
	"strings"

	"github.com/kopia/kopia/repo"
	"github.com/kopia/kopia/repo/object"
	"github.com/kopia/kopia/snapshot"
	"github.com/kopia/kopia/snapshot/snapshotfs"
)

// Names in the root of a backup with a tree. frozen: part of the format
const (
	TreeDirectory = "tree"
	IndexFile     = "tree.jsonl"
)

const (
	maxSegment    = 1 << 20 // bytes of the index in one content
	segmentPrefix = "t"     // keeps the segments together, instead of one in each pack of data
	flushInterval = 100_000 // files; kopia needs 300 bytes for each until it has written its index
	maxInodes     = 100_000 // number of files with several hard links, whose content is read only once
)

// Tree is the files or objects of an item.
type Tree struct {
	// Entries yields them in the order of their paths' bytes. A tree of files has an entry for each directory.
	Entries iter.Seq2[*Entry, error]
	// Open opens a file or an object, and may update its entry. The reader is valid until the next call.
	Open func(*Entry) (io.Reader, error)
	// Complete is called instead for one with the same version as in the last backup, and may update its entry, too.
	// It may be nil.
	Complete func(e, last *Entry) error
}

// Errors of the functions and readers of a [Tree].
var (
	ErrSkip    = errors.New("the entry cannot be saved")    // the backup is made without it
	ErrChanged = errors.New("it changed while it was read") // the file is opened again
)

// SavedTree describes the tree in a backup.
type SavedTree struct {
	Entries int64 `json:"entries"`
	Size    int64 `json:"size"` // bytes of its files or objects
}

// treeSaver writes one tree.
type treeSaver struct {
	*saver
	tree    *Tree
	base    *Cursor // position in the last backup
	folders folders
	inodes  map[uint64]*Entry
	written int // files

	segment  bytes.Buffer // end of the index
	segments []object.ID
	index    snapshot.DirEntry
}

// saveTree adds a tree and its index to the root of a backup.
func (s *saver) saveTree(ctx context.Context, tree *Tree, root *snapshotfs.DirManifestBuilder, b *Backup) error {
	t := &treeSaver{saver: s, tree: tree, folders: newFolders(s), inodes: map[uint64]*Entry{}}
	t.base = NewCursor(func(func(*Entry, error) bool) {})
	if s.last != nil && s.last.Tree != nil {
		t.base = NewCursor(s.Entries(ctx, s.last))
	}
	defer t.base.Close()
	b.Tree = &SavedTree{}
	for e, err := range ordered(tree.Entries) {
		if err != nil {
			return err
		}
		s.target.reportProgress()
		if err := t.add(ctx, e, b.Tree); err != nil && !errors.Is(err, ErrSkip) {
			return fmt.Errorf("%.200q: %w", e.Path, err)
		}
	}
	top, err := t.folders.close(ctx)
	if err == nil && (t.segment.Len() > 0 || len(t.segments) == 0) {
		err = t.saveSegment(ctx)
	}
	if err != nil {
		return err
	}
	t.index.ObjectID, err = s.damage.repairing(ctx, s.writer, func() (object.ID, error) {
		return s.writer.ConcatenateObjects(ctx, t.segments, repo.ConcatenateOptions{Compressor: compressor})
	})
	root.AddEntry(top)
	root.AddEntry(&t.index)
	return err
}

func (t *treeSaver) add(ctx context.Context, e *Entry, total *SavedTree) (err error) {
	switch first := t.inodes[e.Inode]; {
	case ctx.Err() != nil:
		return ctx.Err()
	case e.Type() == TypeSymlink:
		target := func() (io.Reader, error) { return strings.NewReader(string(e.Target)), nil }
		e.Object, err = t.saveContent(ctx, target)
	case !e.hasContent():
	case first != nil && first.Version == e.Version:
		e.Object = first.Object
	default:
		if err = t.saveEntry(ctx, e); err == nil {
			total.Size += e.Size
		}
		if e.Inode != 0 && len(t.inodes) < maxInodes && err == nil {
			t.inodes[e.Inode] = &Entry{Version: e.Version, Object: e.Object}
		}
	}
	if err == nil {
		err = t.folders.add(ctx, e)
	}
	if err != nil {
		return err
	}
	total.Entries++
	_ = json.NewEncoder(&t.segment).Encode(e) // these types always encode
	// Segments end at the same paths in each backup, so that the unchanged ones are deduplicated.
	if crc32.ChecksumIEEE([]byte(e.Path))%1024 == 0 || t.segment.Len() >= maxSegment {
		return t.saveSegment(ctx)
	}
	return nil
}

// saveEntry gives a file or an object its content.
func (t *treeSaver) saveEntry(ctx context.Context, e *Entry) (err error) {
	last := t.base.Seek(e.Path) // a damaged index only ends early
	same := func() bool { return last != nil && e.Version != "" && e.Version == last.Version && e.Size == last.Size }
	if same() && t.isIntact(ctx, last.Object) {
		if t.tree.Complete != nil {
			err = t.tree.Complete(e, last)
		}
		e.Object = last.Object
		if err != nil || same() {
			return err
		}
	}
	for err = ErrChanged; errors.Is(err, ErrChanged); {
		e.Object, err = t.saveContent(ctx, func() (io.Reader, error) {
			content, err := t.tree.Open(e)
			return &exactReader{content, e.Size}, err
		})
	}
	t.read.Add(e.Size)
	t.written++
	if err == nil && t.written%flushInterval == 0 {
		err = t.flush(ctx)
	}
	return err
}

func (t *treeSaver) flush(ctx context.Context) error {
	if err := t.writer.Flush(ctx); err != nil {
		return err
	}
	return t.mergeIndex(ctx, maxLargeLoose)
}

func (t *treeSaver) saveContent(ctx context.Context, open func() (io.Reader, error)) (object.ID, error) {
	buffer := t.chunks.Get().(*[]byte)
	defer t.chunks.Put(buffer)
	return t.damage.repairing(ctx, t.writer, func() (object.ID, error) {
		content, err := open()
		if err != nil {
			return object.EmptyID, err
		}
		w := t.writer.NewObjectWriter(ctx, object.WriterOptions{Compressor: compressor})
		defer w.Close()
		if _, err := io.CopyBuffer(w, progressReader{content, t.target}, *buffer); err != nil {
			return object.EmptyID, err
		}
		return w.Result()
	})
}

func (t *treeSaver) saveSegment(ctx context.Context) error {
	defer t.segment.Reset()
	data := io.NewSectionReader(bytes.NewReader(t.segment.Bytes()), 0, int64(t.segment.Len()))
	entry, err := t.saveFileAs(ctx, IndexFile, data, segmentPrefix)
	entry.FileSize += t.index.FileSize
	t.index = *entry
	t.segments = append(t.segments, entry.ObjectID)
	return err
}

// exactReader reads a number of bytes, and fails if there are fewer.
type exactReader struct {
	reader    io.Reader
	remaining int64
}

func (r *exactReader) Read(p []byte) (int, error) {
	if r.remaining <= 0 {
		return 0, io.EOF
	}
	n, err := r.reader.Read(p[:min(int64(len(p)), r.remaining)])
	r.remaining -= int64(n)
	if err == io.EOF && r.remaining > 0 {
		err = io.ErrUnexpectedEOF
	}
	return n, err
}

// ordered ends a sequence with an error at a path that does not follow the previous one.
func ordered(entries iter.Seq2[*Entry, error]) iter.Seq2[*Entry, error] {
	return func(yield func(*Entry, error) bool) {
		var previous *Entry
		for e, err := range entries {
			if err == nil && (previous != nil && e.Path <= previous.Path || e.Size < 0) {
				err = fmt.Errorf("%.200q is out of order, or has a negative size", e.Path)
			}
			previous = e
			if !yield(e, err) || err != nil {
				return
			}
		}
	}
}

// Cursor moves forward through entries in the order of their paths.
type Cursor struct {
	Entry *Entry // nil at the end
	Err   error  // error that has ended the cursor

	next  func() (*Entry, error, bool)
	Close func()
}

// NewCursor returns a cursor at the first entry.
func NewCursor(entries iter.Seq2[*Entry, error]) *Cursor {
	c := &Cursor{}
	c.next, c.Close = iter.Pull2(ordered(entries))
	c.Next()
	return c
}

// Next moves to the next entry.
func (c *Cursor) Next() {
	c.Entry, c.Err, _ = c.next()
	if c.Err != nil {
		c.Entry = nil
	}
}

// Seek moves past the entries before a path, and returns the one that has it, or nil.
func (c *Cursor) Seek(path Bytes) *Entry {
	for c.Entry != nil && c.Entry.Path < path {
		c.Next()
	}
	if c.Entry == nil || c.Entry.Path != path {
		return nil
	}
	return c.Entry
}
