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
)

const (
	readAhead = 8         // files; each takes a request to the target
	smallFile = 256 << 10 // bytes; larger files are not read ahead
	holeSize  = 64 << 10  // bytes
)

// Entries yields the entries of a backup's tree in order.
func (r *Repository) Entries(ctx context.Context, b *Backup) iter.Seq2[*Entry, error] {
	return func(yield func(*Entry, error) bool) {
		index, err := r.OpenFile(ctx, b, IndexFile)
		if err != nil {
			yield(nil, err)
			return
		}
		defer index.Close()
		parseIndex(index)(yield)
	}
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
	entry  *Entry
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
	var reads sync.WaitGroup
	defer reads.Wait()
	var queue []*contentReader
	drain := func(keep int) error {
		for ; len(queue) > keep; queue[0], queue = nil, queue[1:] {
			if e := queue[0].entry; ctx.Err() != nil {
				return ctx.Err()
			} else if err := visit(e, &exactReader{queue[0], e.Size}); err != nil {
				return fmt.Errorf("%.200q: %w", e.Path, err)
			}
		}
		return nil
	}
	for e, err := range r.Entries(ctx, b) {
		if err != nil {
			return errors.Join(drain(0), err)
		}
		open := func() (io.Reader, error) { return r.kopia.OpenObject(ctx, e.Object) } // it has nothing to close
		c := &contentReader{entry: e, open: open}
		if e.Size > 0 && e.Size <= smallFile {
			c.open = sync.OnceValues(func() (io.Reader, error) {
				data := make([]byte, e.Size)
				_, err := io.ReadFull(&exactReader{&contentReader{open: open}, e.Size}, data)
				return bytes.NewReader(data), err
			})
			reads.Go(func() { _, _ = c.open() }) // the visit gets the error
		}
		queue = append(queue, c)
		if err := drain(readAhead); err != nil {
			return err
		}
	}
	return drain(0)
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
