package repository

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math/big"
	"slices"

	"github.com/kopia/kopia/snapshot"
	"github.com/kopia/kopia/snapshot/snapshotfs"
	"golang.org/x/sync/errgroup"
)

// baseOf returns the groups of a disk in the last backup, and its version. Both are empty if there is no usable one.
func (s *saver) baseOf(ctx context.Context, d *Disk) (groups directory, version string) {
	if s.last == nil || s.last.ChunkSize != s.chunkSize {
		return nil, ""
	}
	saved := s.last.Disk(d.Name)
	if saved == nil || saved.Version == "" || saved.Size > d.Size {
		return nil, ""
	}
	id, err := s.lookUp(ctx, s.last, d.Name)
	if err == nil {
		groups, err = s.readDirectory(ctx, id)
	}
	if err != nil {
		return nil, ""
	}
	return groups, saved.Version
}

// plan returns the groups on which the backup of a disk builds, and a function that selects the chunks to read.
func (s *saver) plan(ctx context.Context, d *Disk) (base directory, changed func(index int64) bool, err error) {
	if d.Changes == nil {
		return nil, func(int64) bool { return true }, nil
	}
	var bitmap big.Int
	report := func(offset, length int64) {
		for i := max(offset, 0) / s.chunkSize; i*s.chunkSize < min(offset+length, d.Size); i++ {
			bitmap.SetBit(&bitmap, int(i), 1)
		}
	}
	base, since := s.baseOf(ctx, d)
	if err = d.Changes(ctx, since, report); errors.Is(err, ErrUnknownVersion) {
		base = nil
		err = d.Changes(ctx, "", report)
	}
	if base == nil && s.last != nil && s.last.ChunkSize == s.chunkSize && s.last.Disk(d.Name) != nil {
		s.reread = true
	}
	return base, func(index int64) bool { return bitmap.Bit(int(index)) == 1 }, err
}

func (s *saver) saveDisk(ctx context.Context, d *Disk) (*snapshot.DirEntry, error) {
	base, changed, err := s.plan(ctx, d)
	if err != nil {
		return nil, err
	}
	var groups snapshotfs.DirManifestBuilder
	for first := int64(0); first*s.chunkSize < d.Size; first += s.groupSize {
		name := numbered(first / s.groupSize)
		g := group{disk: d, first: first, changed: changed}
		if base[name] != nil && s.keepsUnchecked(g) {
			groups.AddEntry(base[name])
			continue
		}
		if base[name] != nil {
			g.base, err = s.readDirectory(ctx, base[name].ObjectID)
			if err != nil {
				g.changed = func(int64) bool { return true }
			}
		}
		chunks, err := s.saveChunks(ctx, g)
		if err != nil {
			return nil, err
		}
		if len(chunks.Entries) == 0 {
			continue
		}
		entry, err := s.saveDirectory(ctx, name, chunks)
		if err != nil {
			return nil, err
		}
		groups.AddEntry(entry)
	}
	return s.saveDirectory(ctx, d.Name, groups.Build(s.time, ""))
}

// group is the chunks of one directory.
type group struct {
	disk    *Disk
	first   int64     // index
	base    directory // its chunks in the last backup
	changed func(index int64) bool
}

// keepsUnchecked reports whether a group is taken from the last backup without reading its directory. Only a frequent
// backup does that, so each day's backup still replaces the chunks that the index has lost.
func (s *saver) keepsUnchecked(g group) bool {
	if !s.frequent || s.isDamaged || s.last.Disk(g.disk.Name).Size != g.disk.Size {
		return false
	}
	for i := range s.groupSize {
		if g.changed(g.first + i) {
			return false
		}
	}
	return true
}

func (s *saver) saveChunks(parent context.Context, g group) (*snapshot.DirManifest, error) {
	var chunks snapshotfs.DirManifestBuilder
	running, ctx := errgroup.WithContext(parent)
	running.SetLimit(workers)
	var first, count int64 // the adjacent chunks that are not being read yet
	start := func() {
		if index, n := first, count; n > 0 {
			running.Go(func() error { return s.saveRun(parent, g.disk, index, n, &chunks) })
		}
		count = 0
	}
	for i := g.first; i < g.first+s.groupSize && i*s.chunkSize < g.disk.Size && ctx.Err() == nil; i++ {
		size := min(s.chunkSize, g.disk.Size-i*s.chunkSize)
		switch saved := g.base[numbered(i)]; {
		case g.changed(i) || saved != nil && (saved.FileSize != size || !s.isIntact(ctx, saved.ObjectID)):
			if count == 0 || i != first+count || i%s.runLength() == 0 {
				start()
				first = i
			}
			count++
		case saved != nil:
			chunks.AddEntry(saved)
		}
	}
	start()
	err := cmp.Or(running.Wait(), parent.Err())
	return chunks.Build(s.time, ""), err
}

// saveRun reads a number of adjacent chunks, and saves those that are not all zeros.
func (s *saver) saveRun(ctx context.Context, d *Disk, index, count int64, to *snapshotfs.DirManifestBuilder) error {
	buffer := s.runs.Get().(*[]byte)
	defer s.runs.Put(buffer)
	offset := index * s.chunkSize
	run := (*buffer)[:min(count*s.chunkSize, d.Size-offset)]
	if n, err := d.Data.ReadAt(run, offset); n < len(run) {
		return fmt.Errorf("cannot read at byte %d: %w", offset, err)
	}
	s.read.Add(int64(len(run)))
	for chunk := range slices.Chunk(run, int(s.chunkSize)) {
		s.target.reportProgress()
		name := numbered(index)
		index++
		if isZero(chunk) {
			continue
		}
		entry, err := s.saveFile(ctx, name, io.NewSectionReader(bytes.NewReader(chunk), 0, int64(len(chunk))))
		if err != nil {
			return err
		}
		to.AddEntry(entry)
	}
	return nil
}
