package repository

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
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
)

const (
	compressor = "zstd-fastest"
	workers    = 2                          // each needs about 50 MB, with a pack that it sends
	maxRun     = ChunkSize / SmallChunkSize // adjacent chunks that are read together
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

	Frequent bool // see [Backup.Frequent]
	// Refine gives an item with large chunks small ones, for which all its data is sent once more.
	Refine bool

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
	reread bool

	frequent  bool
	isDamaged bool // the repository had known damage at the start

	chunkSize, groupSize int64
	chunks, runs         sync.Pool // pools of *[]byte
}

func (r *Repository) newSaver(item *Item, last *Backup) *saver {
	s := &saver{Repository: r, time: fs.UTCTimestampFromTime(item.Time), last: last, chunkSize: r.chunkSize}
	s.frequent = item.Frequent
	if last != nil && !item.Refine {
		s.chunkSize = last.ChunkSize
	}
	s.groupSize = groupSizeOf(s.chunkSize)
	s.chunks.New = func() any { return new(make([]byte, s.chunkSize)) }
	s.runs.New = func() any { return new(make([]byte, s.runLength()*s.chunkSize)) }
	return s
}

// runLength returns the most chunks that are read together.
func (s *saver) runLength() int64 { return min(maxRun, ChunkSize/s.chunkSize) }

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
	s := r.newSaver(item, append(earlier, nil)[0])
	b := &Backup{Schema: schema, Sequence: 1, Labels: item.Labels, ChunkSize: s.chunkSize, Frequent: item.Frequent}
	if s.last != nil {
		b.Sequence = s.last.Sequence + 1
	}
	s.damage, err = r.loadDamage(ctx)
	if err != nil {
		return nil, err
	}
	s.isDamaged = len(s.damage.contents) > 0
	m := &snapshot.Manifest{Source: sourceOf(item.Name), StartTime: s.time}
	err = r.write(ctx, func(ctx context.Context, w repo.DirectRepositoryWriter) (err error) {
		s.writer = w
		if err := r.mergeIndex(ctx, maxLoose); err != nil {
			return err
		}
		if item.Frequent {
			if err := r.catalog.compact(ctx, w); err != nil {
				return err
			}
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
		b.Reread = s.reread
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

// isIntact reports whether an object is in the index, and not known to be damaged.
func (s *saver) isIntact(ctx context.Context, id object.ID) bool {
	contents, err := s.writer.VerifyObject(ctx, id)
	return err == nil && !s.damage.affects(contents)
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
