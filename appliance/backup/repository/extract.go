package repository

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"strings"
	"sync"

	"github.com/kopia/kopia/repo/object"
)

const holeSize = 64 << 10 // bytes

// Entries yields the entries of a backup's tree in order.
func (r *Repository) Entries(ctx context.Context, b *Backup) iter.Seq2[*Entry, error] {
	return func(yield func(*Entry, error) bool) {
		var copying sync.WaitGroup
		defer copying.Wait()
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		index, writer := io.Pipe()
		defer index.Close()
		copying.Go(func() { writer.CloseWithError(r.copyIndex(ctx, b, writer)) })
		parseIndex(index)(yield)
	}
}

// copyIndex writes the [IndexFile] of a backup, which consists of many small segments.
func (r *Repository) copyIndex(ctx context.Context, b *Backup, to io.Writer) (err error) {
	defer wrap(&err, "read backup "+b.ID)
	ctx, end := abortable(ctx)
	defer end(&err)
	segments, err := r.indexSegments(ctx, b)
	if err != nil {
		return err
	}
	needs := func(s object.IndirectObjectEntry) (object.ID, int) { return s.Object, 0 }
	return readAhead(ctx, r, each(segments), needs, func(ctx context.Context, s object.IndirectObjectEntry) error {
		segment, err := object.Open(ctx, r.contents, s.Object)
		if err != nil {
			return err
		}
		defer segment.Close()
		_, err = io.Copy(to, segment)
		return err
	})
}

func (r *Repository) indexSegments(ctx context.Context, b *Backup) ([]object.IndirectObjectEntry, error) {
	id, err := r.lookUp(ctx, b, IndexFile)
	if list, indirect := id.IndexObjectID(); indirect {
		return object.LoadIndexObject(ctx, r.contents, list)
	}
	return []object.IndirectObjectEntry{{Object: id}}, err
}

func parseIndex(index io.Reader) iter.Seq2[*Entry, error] {
	return ordered(func(yield func(*Entry, error) bool) {
		for decoder := json.NewDecoder(index); ; {
			e := &Entry{}
			if err := decoder.Decode(e); err == io.EOF || !yield(e, err) {
				return
			}
		}
	})
}

// contentReader opens the content of an entry at its first use.
type contentReader struct {
	open   func() (io.Reader, error)
	reader io.Reader
}

func (c *contentReader) Read(p []byte) (int, error) {
	if c.reader == nil {
		reader, err := c.open()
		if err != nil {
			return 0, err
		}
		c.reader = reader
	}
	return c.reader.Read(p)
}

// ReadTree visits the entries of a backup's tree in order, each with its content.
func (r *Repository) ReadTree(ctx context.Context, b *Backup, visit func(*Entry, io.Reader) error) (err error) {
	defer wrap(&err, "restore backup "+b.ID)
	ctx, end := abortable(ctx)
	defer end(&err)
	return r.readEntries(ctx, r.Entries(ctx, b), visit)
}

func (r *Repository) readEntries(
	ctx context.Context, entries iter.Seq2[*Entry, error], visit func(*Entry, io.Reader) error,
) error {
	needs := func(e *Entry) (object.ID, int) {
		size := len(e.Path) + len(e.Target)
		for _, a := range e.Attributes {
			size += len(a.Name) + len(a.Value)
		}
		if e.Size == 0 {
			return object.EmptyID, size
		}
		return e.Object, size
	}
	return readAhead(ctx, r, entries, needs, func(ctx context.Context, e *Entry) error {
		open := func() (io.Reader, error) { return object.Open(ctx, r.contents, e.Object) } // it has nothing to close
		if err := visit(e, &exactReader{&contentReader{open: open}, e.Size}); err != nil {
			return fmt.Errorf("%.200q: %w", e.Path, err)
		}
		return nil
	})
}

// Destination is a new directory that receives a tree of files.
type Destination interface {
	// Create creates a file with its attributes, or a directory. It fails if the path exists, unless that is the root.
	Create(e *Entry, content io.Reader) error
	// Link creates a hard link.
	Link(path, existing Bytes) error
	// Finish gives a directory its attributes, after it has got its entries.
	Finish(*Entry) error
}

// Extract writes a tree of files. Whatever the backup contains, each path leads only through directories that the
// destination has created.
func (r *Repository) Extract(ctx context.Context, b *Backup, to Destination) error {
	x := &extraction{to: to, links: map[uint64]Bytes{}}
	err := r.ReadTree(ctx, b, x.add)
	for err == nil && len(x.open) > 0 {
		err = x.leave()
	}
	return err
}

type extraction struct {
	to    Destination
	open  []*Entry // the root, down to the current directory
	links map[uint64]Bytes
}

func (x *extraction) leave() error {
	dir := x.open[len(x.open)-1]
	x.open = x.open[:len(x.open)-1]
	return x.to.Finish(dir)
}

func (x *extraction) add(e *Entry, content io.Reader) error {
	valid := e.Path == "" && e.Type() == TypeDirectory
	for len(x.open) > 0 {
		if name, inside := strings.CutPrefix(string(e.Path), string(x.open[len(x.open)-1].Path)); inside {
			name, slash := strings.CutSuffix(name, "/")
			valid = isName(name) && slash == (e.Type() == TypeDirectory) && e.Type() != TypeObject
			break
		}
		if err := x.leave(); err != nil {
			return err
		}
	}
	switch first, linked := x.links[e.Inode]; {
	case !valid:
		return errors.New("it is not a file in a directory of the tree")
	case e.Type() == TypeDirectory:
		x.open = append(x.open, e)
	case linked:
		return x.to.Link(e.Path, first)
	case e.Inode != 0:
		x.links[e.Inode] = e.Path
	}
	return x.to.Create(e, content)
}

// CopySparse copies content to an empty file, without its blocks of zeros. It needs a buffer of some MiB.
func CopySparse(to io.WriterAt, content io.Reader, buffer []byte) (err error) {
	for offset := int64(0); err == nil; {
		n := 0
		for read := 0; n < len(buffer) && err == nil; n += read { // io.ReadFull would hide a short content
			read, err = content.Read(buffer[n:])
		}
		for start, end := 0, 0; start < n; start = end + holeSize {
			for end = start; end < n && !isZero(buffer[end:min(end+holeSize, n)]); {
				end = min(end+holeSize, n)
			}
			if end == start {
				continue
			}
			if _, err := to.WriteAt(buffer[start:end], offset+int64(start)); err != nil {
				return err
			}
		}
		offset += int64(n)
	}
	if err == io.EOF {
		return nil
	}
	return err
}

func isZero(p []byte) bool { return p[0] == 0 && bytes.Equal(p[1:], p[:len(p)-1]) }
