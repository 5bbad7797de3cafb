package repository

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"iter"
	"maps"
	"slices"
	"strconv"

	"github.com/kopia/kopia/repo/object"
	"github.com/kopia/kopia/snapshot"
	"golang.org/x/sync/errgroup"
)

// ReadDisk writes the chunks of a disk that are not all zeros, in ascending order. One write has up to [ChunkSize]
// bytes. The destination must read as zeros, and have the disk's size.
func (r *Repository) ReadDisk(ctx context.Context, b *Backup, name string, to io.WriterAt) (err error) {
	defer wrap(&err, "read backup "+b.ID)
	ctx, end := abortable(ctx)
	defer end(&err)
	disk := b.Disk(name)
	if disk == nil {
		return fmt.Errorf("it has no disk %.80q", name)
	}
	id, err := r.lookUp(ctx, b, name)
	if err != nil {
		return err
	}
	out := &joiningWriter{to: to}
	needs := func(e *snapshot.DirEntry) (object.ID, int) { return e.ObjectID, 0 }
	err = readAhead(ctx, r, r.walk(ctx, id), needs, func(ctx context.Context, e *snapshot.DirEntry) error {
		offset, err := b.offsetOf(disk, e)
		if err != nil {
			return err
		}
		reader, err := object.Open(ctx, r.contents, e.ObjectID)
		if err != nil {
			return err
		}
		defer reader.Close()
		return out.add(offset, reader, int(e.FileSize))
	})
	flushErr := out.flush()
	return cmp.Or(err, flushErr, out.writing.Wait())
}

// offsetOf returns the position of a chunk in its disk.
func (b *Backup) offsetOf(disk *SavedDisk, chunk *snapshot.DirEntry) (int64, error) {
	index, err := strconv.ParseInt(chunk.Name, 10, 40)
	offset := index * b.ChunkSize
	if err != nil || index < 0 || offset >= disk.Size || chunk.FileSize != min(b.ChunkSize, disk.Size-offset) {
		return 0, fmt.Errorf("%.80q is no chunk of disk %s", chunk.Name, disk.Name)
	}
	return offset, nil
}

// joiningWriter joins the adjacent chunks of one object of RBD, and writes them while the next ones are decrypted.
type joiningWriter struct {
	to            io.WriterAt
	offset        int64 // position of buffer
	buffer, spare []byte
	writing       errgroup.Group // of spare
}

func (w *joiningWriter) add(offset int64, chunk io.Reader, size int) error {
	if offset != w.offset+int64(len(w.buffer)) || offset%ChunkSize == 0 || len(w.buffer)+size > ChunkSize {
		if err := w.flush(); err != nil {
			return err
		}
		w.offset = offset
	}
	grown := slices.Grow(w.buffer, size)[:len(w.buffer)+size]
	if _, err := io.ReadFull(chunk, grown[len(w.buffer):]); err != nil {
		return err
	}
	w.buffer = grown
	return nil
}

func (w *joiningWriter) flush() error {
	if err := w.writing.Wait(); err != nil || len(w.buffer) == 0 {
		return err
	}
	data := w.buffer
	offset := w.offset
	w.buffer = w.spare[:0]
	w.spare = data
	w.writing.Go(func() error {
		_, err := w.to.WriteAt(data, offset)
		return err
	})
	return nil
}

// walk yields the files below a directory, in the order of their names.
func (r *Repository) walk(ctx context.Context, id object.ID) iter.Seq2[*snapshot.DirEntry, error] {
	return func(yield func(*snapshot.DirEntry, error) bool) {
		entries, err := r.readDirectory(ctx, id)
		if err != nil {
			yield(nil, err)
			return
		}
		for _, name := range slices.Sorted(maps.Keys(entries)) {
			files := each([]*snapshot.DirEntry{entries[name]})
			if entries[name].Type == snapshot.EntryTypeDirectory {
				files = r.walk(ctx, entries[name].ObjectID)
			}
			for e, err := range files {
				if !yield(e, err) {
					return
				}
			}
		}
	}
}

// maxCachedDirectories limits the directories that [Repository.ReadChunk] keeps. Each needs up to 500 kB.
const maxCachedDirectories = 32

// ReadChunk returns one chunk of a disk, or nothing if that is all zeros.
func (r *Repository) ReadChunk(ctx context.Context, b *Backup, name string, index int64) (_ []byte, err error) {
	defer wrap(&err, "read backup "+b.ID)
	ctx, end := abortable(ctx)
	defer end(&err)
	disk := b.Disk(name)
	if disk == nil || index < 0 || index >= (disk.Size+b.ChunkSize-1)/b.ChunkSize {
		return nil, fmt.Errorf("cannot find chunk %d of a disk %.80q: %w", index, name, ErrNotInBackup)
	}
	entry := &snapshot.DirEntry{ObjectID: b.root}
	for _, step := range []string{name, numbered(index / groupSizeOf(b.ChunkSize)), numbered(index)} {
		entries, err := r.cachedDirectory(ctx, entry.ObjectID)
		entry = entries[step]
		if entry == nil {
			return nil, err
		}
	}
	if _, err := b.offsetOf(disk, entry); err != nil {
		return nil, err
	}
	reader, err := object.Open(ctx, r.contents, entry.ObjectID)
	if err != nil {
		return nil, err
	}
	defer reader.Close()
	chunk := make([]byte, entry.FileSize)
	_, err = io.ReadFull(reader, chunk)
	return chunk, err
}

func (r *Repository) cachedDirectory(ctx context.Context, id object.ID) (directory, error) {
	if entries := r.directories[id]; entries != nil {
		return entries, nil
	}
	entries, err := r.readDirectory(ctx, id)
	if err != nil {
		return nil, err
	}
	if len(r.directories) == maxCachedDirectories {
		clear(r.directories)
	}
	r.directories[id] = entries
	return entries, nil
}
