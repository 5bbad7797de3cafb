package repository

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/big"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kopia/kopia/fs"
	"github.com/kopia/kopia/repo"
	"github.com/kopia/kopia/repo/content"
	"github.com/kopia/kopia/repo/object"
	"github.com/kopia/kopia/snapshot"
	"github.com/kopia/kopia/snapshot/snapshotfs"
	"golang.org/x/sync/errgroup"
)

const (
	compressor = "zstd-fastest"
	workers    = 2 // each needs about 50 MB, with a pack that it sends
)

// Item is the content of a new backup. It must not change while it is saved.
type Item struct {
	Name   string            // identifies it over time, such as vm/UUID
	Time   time.Time         // time at which it had this content
	Labels map[string]string // labels that are listed with the backup
	Tree   *Tree             // may be nil
	Disks  []Disk
	Files  map[string]*io.SectionReader // files by name, which no disk has; they are read in full
	Stream Stream                       // provides further disks, which are listed first; may be nil

	// Confirm is called after the last read. Its error discards the backup. It may be nil.
	Confirm func(context.Context) error
}

// Disk is a disk of an item.
type Disk struct {
	Name string
	Size int64 // bytes
	Data io.ReaderAt

	// Version identifies this content for all time, such as by the IDs of an image and its snapshot. It may be empty.
	Version string
	// Changes reports each range of bytes that may differ from an earlier version, or from zeros if since is empty. It
	// returns [ErrUnknownVersion] unless it has exactly that version. If Changes is nil, the disk is read in full.
	Changes func(ctx context.Context, since string, report func(offset, length int64)) error
}

// ErrUnknownVersion reports that a disk cannot be compared with an earlier version.
var ErrUnknownVersion = errors.New("the earlier version of the disk does not exist")

// saver writes one backup.
type saver struct {
	*Repository
	writer repo.DirectRepositoryWriter
	time   fs.UTCTimestamp
	last   *Backup // last backup of the same item; nil: none
	damage *damage
	read   atomic.Int64
	chunks sync.Pool // pool of *[]byte
}

// Save adds a backup of an item.
func (r *Repository) Save(ctx context.Context, item *Item) (_ *Backup, err error) {
	defer wrap(&err, "back up "+item.Name)
	if err := item.validate(); err != nil {
		return nil, err
	}
	ctx, end := abortable(ctx)
	defer end(&err)
	earlier, err := r.List(ctx, item.Name)
	if err != nil && !errors.Is(err, ErrIncomplete) {
		return nil, err
	}
	s := &saver{Repository: r, time: fs.UTCTimestampFromTime(item.Time)}
	s.chunks.New = func() any { return new(make([]byte, r.chunkSize)) }
	b := &Backup{Schema: schema, Sequence: 1, Labels: item.Labels, ChunkSize: r.chunkSize}
	if len(earlier) > 0 {
		s.last = earlier[0]
		b.Sequence = earlier[0].Sequence + 1
	}
	s.damage, err = r.loadDamage(ctx)
	if err != nil {
		return nil, err
	}
	m := &snapshot.Manifest{Source: sourceOf(item.Name), StartTime: s.time}
	err = r.write(ctx, func(ctx context.Context, w repo.DirectRepositoryWriter) (err error) {
		s.writer = w
		if err := r.mergeIndex(ctx, maxLoose); err != nil {
			return err
		}
		m.RootEntry, err = s.saveItem(ctx, item, b)
		if err == nil && item.Confirm != nil {
			err = item.Confirm(ctx)
		}
		if err != nil {
			return err
		}
		if err := w.Flush(ctx); err != nil { // the content is durable before anything refers to it
			return err
		}
		for _, d := range item.Disks {
			b.Disks = append(b.Disks, SavedDisk{Name: d.Name, Size: d.Size, Version: d.Version})
		}
		b.Files = slices.Sorted(maps.Keys(item.Files))
		b.Read = s.read.Load()
		text, _ := json.Marshal(b) // these types always encode
		m.Description = string(text)
		m.EndTime = fs.UTCTimestampFromTime(w.Time())
		m.Stats.TotalFileSize = m.RootEntry.FileSize
		if _, err := snapshot.SaveSnapshot(ctx, w, m); err != nil {
			return err
		}
		return r.dropRepaired(ctx, w, s.damage)
	})
	if err != nil {
		return nil, err
	}
	return parseBackup(m), nil
}

func (item *Item) validate() error {
	names := map[string]bool{}
	for name := range item.Files {
		names[name] = true
	}
	for _, d := range item.Disks {
		if names[d.Name] || d.Size < 0 {
			return fmt.Errorf("its disk %q has a negative size, or no name of its own", d.Name)
		}
		names[d.Name] = true
	}
	for name := range names {
		if strings.Trim(name, ".") == "" || strings.Contains(name, "/") {
			return fmt.Errorf("%q is not the name of a file", name)
		}
	}
	if item.Name == "" {
		return errors.New("it has no name")
	}
	return nil
}

func (s *saver) saveItem(ctx context.Context, item *Item, b *Backup) (*snapshot.DirEntry, error) {
	var root snapshotfs.DirManifestBuilder
	if item.Stream != nil {
		if err := s.saveStream(ctx, item, &root, b); err != nil {
			return nil, err
		}
	}
	for name, data := range item.Files {
		entry, err := s.saveFile(ctx, name, data)
		if err != nil {
			return nil, fmt.Errorf("file %s: %w", name, err)
		}
		root.AddEntry(entry)
	}
	for _, d := range item.Disks {
		entry, err := s.saveDisk(ctx, &d)
		if err != nil {
			return nil, fmt.Errorf("disk %s: %w", d.Name, err)
		}
		root.AddEntry(entry)
	}
	if item.Tree != nil {
		if err := s.saveTree(ctx, item.Tree, &root, b); err != nil {
			return nil, err
		}
	}
	return s.saveDirectory(ctx, "backup", root.Build(s.time, ""))
}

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
	return base, func(index int64) bool { return bitmap.Bit(int(index)) == 1 }, err
}

func (s *saver) saveDisk(ctx context.Context, d *Disk) (*snapshot.DirEntry, error) {
	base, changed, err := s.plan(ctx, d)
	if err != nil {
		return nil, err
	}
	var groups snapshotfs.DirManifestBuilder
	for first := int64(0); first*s.chunkSize < d.Size; first += groupSize {
		name := numbered(first / groupSize)
		g := group{disk: d, first: first, changed: changed}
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

func (s *saver) saveChunks(parent context.Context, g group) (*snapshot.DirManifest, error) {
	var chunks snapshotfs.DirManifestBuilder
	running, ctx := errgroup.WithContext(parent)
	running.SetLimit(workers)
	for i := g.first; i < g.first+groupSize && i*s.chunkSize < g.disk.Size && ctx.Err() == nil; i++ {
		size := min(s.chunkSize, g.disk.Size-i*s.chunkSize)
		switch saved := g.base[numbered(i)]; {
		case g.changed(i) || saved != nil && (saved.FileSize != size || !s.isIntact(ctx, saved.ObjectID)):
			running.Go(func() error { return s.saveChunk(parent, g.disk, i, &chunks) })
		case saved != nil:
			chunks.AddEntry(saved)
		}
	}
	err := cmp.Or(running.Wait(), parent.Err())
	return chunks.Build(s.time, ""), err
}

// isIntact reports whether an object is in the index, and not known to be damaged.
func (s *saver) isIntact(ctx context.Context, id object.ID) bool {
	contents, err := s.writer.VerifyObject(ctx, id)
	return err == nil && !s.damage.affects(contents)
}

func (s *saver) saveChunk(ctx context.Context, d *Disk, index int64, to *snapshotfs.DirManifestBuilder) error {
	buffer := s.chunks.Get().(*[]byte)
	defer s.chunks.Put(buffer)
	offset := index * s.chunkSize
	chunk := (*buffer)[:min(s.chunkSize, d.Size-offset)]
	if n, err := d.Data.ReadAt(chunk, offset); n < len(chunk) {
		return fmt.Errorf("cannot read at byte %d: %w", offset, err)
	}
	s.read.Add(int64(len(chunk)))
	s.target.reportProgress()
	if isZero(chunk) {
		return nil
	}
	entry, err := s.saveFile(ctx, numbered(index), io.NewSectionReader(bytes.NewReader(chunk), 0, int64(len(chunk))))
	if err == nil {
		to.AddEntry(entry)
	}
	return err
}

func (s *saver) saveFile(ctx context.Context, name string, data *io.SectionReader) (*snapshot.DirEntry, error) {
	return s.saveFileAs(ctx, name, data, "")
}

// saveFileAs gives the IDs of a file's contents a prefix. With one, they are in the packs of the directories.
func (s *saver) saveFileAs(
	ctx context.Context, name string, data *io.SectionReader, prefix content.IDPrefix,
) (*snapshot.DirEntry, error) {
	id, err := s.damage.repairing(ctx, s.writer, func() (object.ID, error) {
		w := s.writer.NewObjectWriter(ctx, object.WriterOptions{Compressor: compressor, Prefix: prefix})
		defer w.Close()
		source := progressReader{io.NewSectionReader(data, 0, data.Size()), s.target}
		if _, err := io.CopyN(w, source, data.Size()); err != nil {
			return object.EmptyID, err
		}
		return w.Result()
	})
	return &snapshot.DirEntry{
		Name: name, Type: snapshot.EntryTypeFile, Permissions: 0o600, FileSize: data.Size(), ModTime: s.time,
		ObjectID: id,
	}, err
}

func (s *saver) saveDirectory(ctx context.Context, name string, m *snapshot.DirManifest) (*snapshot.DirEntry, error) {
	id, err := s.damage.repairing(ctx, s.writer, func() (object.ID, error) {
		return snapshotfs.WriteDirManifest(ctx, s.writer, name, m, compressor)
	})
	return &snapshot.DirEntry{
		Name: name, Type: snapshot.EntryTypeDirectory, Permissions: 0o700, FileSize: m.Summary.TotalFileSize,
		ModTime: m.Summary.MaxModTime, ObjectID: id, DirSummary: m.Summary,
	}, err
}

// progressReader reports each read as progress. Data that the repository has already causes no request.
type progressReader struct {
	io.Reader
	target *target
}

func (r progressReader) Read(p []byte) (int, error) {
	defer r.target.reportProgress()
	return r.Reader.Read(p)
}
