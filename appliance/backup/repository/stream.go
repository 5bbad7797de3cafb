package repository

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"io"
	"sync"

	"github.com/kopia/kopia/snapshot"
	"github.com/kopia/kopia/snapshot/snapshotfs"
	"golang.org/x/sync/errgroup"
)

// Stream writes the disks of an item that cannot be read at will. It calls open before it writes each of them, within
// its size. A disk starts as zeros. Writes should ascend: a chunk that is written again is first read from the target.
// It may add files and labels to its item.
type Stream func(open func(name string, size int64) (io.WriterAt, error)) error

// writerAt is a function as an [io.WriterAt].
type writerAt func(p []byte, offset int64) error

func (w writerAt) WriteAt(p []byte, offset int64) (int, error) { return len(p), w(p, offset) }

// saveStream saves the disks of an item's stream, and adds them to a directory and a backup.
func (s *saver) saveStream(ctx context.Context, item *Item, root *snapshotfs.DirManifestBuilder, b *Backup) error {
	var current *streamedDisk
	var all []Disk
	finish := func() error {
		if current == nil {
			return nil
		}
		entry, err := current.finish(ctx)
		if err == nil {
			root.AddEntry(entry)
			b.Disks = append(b.Disks, SavedDisk{Name: current.name, Size: current.size})
		}
		return err
	}
	err := item.Stream(func(name string, size int64) (io.WriterAt, error) {
		if err := finish(); err != nil {
			return nil, err
		}
		d := &streamedDisk{saver: s, name: name, size: size, groups: directory{}, index: -1}
		d.running.SetLimit(workers)
		current = d
		all = append(all, Disk{Name: name})
		return writerAt(func(p []byte, offset int64) error { return d.write(ctx, p, offset) }), nil
	})
	if err != nil && current != nil {
		_ = current.running.Wait() // the first error counts
	}
	if err != nil {
		return err
	}
	return cmp.Or(finish(), (&Item{Name: item.Name, Files: item.Files, Disks: append(all, item.Disks...)}).validate())
}

// streamedDisk has the chunk that is being written in memory, and the entries of its group.
type streamedDisk struct {
	*saver
	name    string
	size    int64
	groups  directory
	index   int64   // index of the chunk; -1 before the first
	buffer  *[]byte // its content
	running errgroup.Group

	mu      sync.Mutex
	chunks  directory
	failure error
}

func (d *streamedDisk) write(ctx context.Context, p []byte, offset int64) error {
	d.target.reportProgress()
	for d.read.Add(int64(len(p))); len(p) > 0; {
		if err := d.seek(ctx, offset/d.chunkSize); err != nil {
			return err
		}
		n := copy((*d.buffer)[offset%d.chunkSize:], p)
		p = p[n:]
		offset += int64(n)
	}
	return nil
}

// seek saves the current chunk, and loads another.
func (d *streamedDisk) seek(ctx context.Context, index int64) (err error) {
	if index == d.index {
		return nil
	}
	d.flushChunk(ctx)
	if index < d.index || d.index < 0 || index/d.groupSize != d.index/d.groupSize {
		if err := cmp.Or(d.flushGroup(ctx), d.loadGroup(ctx, index/d.groupSize)); err != nil {
			return err
		}
	}
	d.mu.Lock()
	saved := d.chunks[numbered(index)]
	err = d.failure
	d.mu.Unlock()
	d.index = index
	d.buffer = d.saver.chunks.Get().(*[]byte)
	clear(*d.buffer)
	if saved == nil || err != nil {
		return err
	}
	reader, err := d.writer.OpenObject(ctx, saved.ObjectID)
	if err != nil {
		return err
	}
	defer reader.Close()
	_, err = io.ReadFull(reader, (*d.buffer)[:saved.FileSize])
	return err
}

// flushChunk starts to save the current chunk.
func (d *streamedDisk) flushChunk(ctx context.Context) {
	if d.index < 0 {
		return
	}
	name := numbered(d.index)
	buffer := d.buffer
	size := min(d.chunkSize, d.size-d.index*d.chunkSize)
	d.running.Go(func() (err error) {
		defer d.saver.chunks.Put(buffer)
		var entry *snapshot.DirEntry
		if chunk := (*buffer)[:size]; chunk[0] != 0 || !bytes.Equal(chunk[1:], chunk[:size-1]) {
			entry, err = d.saveFile(ctx, name, io.NewSectionReader(bytes.NewReader(chunk), 0, size))
		}
		d.mu.Lock()
		defer d.mu.Unlock()
		d.chunks[name] = entry
		d.failure = cmp.Or(d.failure, err)
		return err
	})
}

// flushGroup waits for the chunks of the current group, and saves its directory.
func (d *streamedDisk) flushGroup(ctx context.Context) (err error) {
	if err := d.running.Wait(); err != nil || d.index < 0 {
		return err
	}
	name := numbered(d.index / d.groupSize)
	m := d.manifest(d.chunks)
	d.groups[name] = nil
	if len(m.Entries) > 0 {
		d.groups[name], err = d.saveDirectory(ctx, name, m)
	}
	return err
}

func (d *streamedDisk) loadGroup(ctx context.Context, number int64) error {
	saved := d.groups[numbered(number)]
	d.chunks = (directory{})
	if saved == nil {
		return nil
	}
	reader, err := d.writer.OpenObject(ctx, saved.ObjectID) // only the writer has it yet
	if err != nil {
		return err
	}
	defer reader.Close()
	var m snapshot.DirManifest
	err = json.NewDecoder(reader).Decode(&m)
	for _, e := range m.Entries {
		d.chunks[e.Name] = e
	}
	return err
}

func (d *streamedDisk) manifest(entries directory) *snapshot.DirManifest {
	var b snapshotfs.DirManifestBuilder
	for _, e := range entries {
		if e != nil {
			b.AddEntry(e)
		}
	}
	return b.Build(d.time, "")
}

func (d *streamedDisk) finish(ctx context.Context) (*snapshot.DirEntry, error) {
	d.flushChunk(ctx)
	if err := d.flushGroup(ctx); err != nil {
		return nil, err
	}
	return d.saveDirectory(ctx, d.name, d.manifest(d.groups))
}
