package repository

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"iter"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/kopia/kopia/repo/object"
	"github.com/kopia/kopia/snapshot"
	"golang.org/x/sync/errgroup"
)

const (
	// ChunkSize is the size of a disk's chunks, and the default size of RBD's objects.
	ChunkSize = 4 << 20

	groupSize = 256 // chunks in a directory
	schema    = 1
)

// Backup describes a complete backup of an item.
type Backup struct {
	ID   string    `json:"-"` // ID of kopia's snapshot
	Item string    `json:"-"`
	Time time.Time `json:"-"`

	Schema    int               `json:"schema"`
	Sequence  int64             `json:"sequence"` // orders the backups of an item, whatever the clock did
	Labels    map[string]string `json:"labels,omitempty"`
	ChunkSize int64             `json:"chunkSize"`
	Disks     []SavedDisk       `json:"disks,omitempty"`
	Files     []string          `json:"files,omitempty"` // names
	Tree      *SavedTree        `json:"tree,omitempty"`
	Read      int64             `json:"read"` // bytes that were read from the disks and the tree

	root object.ID
}

// SavedDisk describes a disk in a backup.
type SavedDisk struct {
	Name    string `json:"name"`
	Size    int64  `json:"size"` // bytes
	Version string `json:"version,omitempty"`
}

// Disk returns the disk with a name, or nil.
func (b *Backup) Disk(name string) *SavedDisk {
	if i := slices.IndexFunc(b.Disks, func(d SavedDisk) bool { return d.Name == name }); i >= 0 {
		return &b.Disks[i]
	}
	return nil
}

// parseBackup returns nil for a snapshot that another program or a later format has written.
func parseBackup(m *snapshot.Manifest) *Backup {
	b := &Backup{
		ID: string(m.ID), Item: strings.TrimPrefix(m.Source.Path, "/"), Time: m.StartTime.ToTime().UTC(),
		root: m.RootObjectID(),
	}
	if json.Unmarshal([]byte(m.Description), b) != nil || b.Schema != schema || m.IncompleteReason != "" ||
		b.ChunkSize <= 0 || b.ChunkSize > ChunkSize ||
		slices.ContainsFunc(b.Disks, func(d SavedDisk) bool { return d.Size < 0 }) {
		return nil
	}
	return b
}

func sourceOf(item string) snapshot.SourceInfo {
	return snapshot.SourceInfo{UserName: userName, Host: hostName, Path: "/" + item}
}

// List returns the backups of an item, or of all items if it is empty. They are sorted by item, the newest first.
// With [ErrIncomplete], it returns those that it can read.
func (r *Repository) List(ctx context.Context, item string) (out []*Backup, err error) {
	defer wrap(&err, "list backups")
	ctx, end := abortable(ctx)
	defer end(&err)
	if err := r.kopia.Refresh(ctx); err != nil {
		return nil, err
	}
	if err := r.loadCatalog(ctx); err != nil {
		return nil, err
	}
	return r.catalog.backups(item), r.catalog.check()
}

func compareBackups(a, b *Backup) int {
	return cmp.Or(cmp.Compare(a.Item, b.Item), cmp.Compare(b.Sequence, a.Sequence), b.Time.Compare(a.Time))
}

// directory has the entries of a directory by name.
type directory map[string]*snapshot.DirEntry

func (r *Repository) readDirectory(ctx context.Context, id object.ID) (directory, error) {
	reader, err := object.Open(ctx, r.contents, id)
	if err != nil {
		return nil, err
	}
	defer reader.Close()
	var m snapshot.DirManifest
	if err := json.NewDecoder(reader).Decode(&m); err != nil {
		return nil, err
	}
	out := directory{}
	for _, e := range m.Entries {
		if e != nil {
			out[e.Name] = e
		}
	}
	return out, nil
}

// lookUp returns the object of a disk or file.
func (r *Repository) lookUp(ctx context.Context, b *Backup, name string) (object.ID, error) {
	root, err := r.readDirectory(ctx, b.root)
	if root[name] == nil {
		return object.EmptyID, cmp.Or(err, fmt.Errorf("the backup does not contain %.80q", name))
	}
	return root[name].ObjectID, nil
}

// numbered returns the name of a chunk or a group.
func numbered(n int64) string { return fmt.Sprintf("%08d", n) }

// OpenFile opens a file of a backup.
func (r *Repository) OpenFile(ctx context.Context, b *Backup, name string) (_ io.ReadCloser, err error) {
	defer wrap(&err, "read backup "+b.ID)
	id, err := r.lookUp(ctx, b, name)
	if err != nil {
		return nil, err
	}
	return object.Open(ctx, r.contents, id)
}

// ReadDisk writes the chunks of a disk that are not all zeros, one at a time and in ascending order. The destination
// must read as zeros, and have the disk's size.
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
	buffer := make([]byte, b.ChunkSize)
	var writing errgroup.Group // of one chunk, while the next is decrypted
	needs := func(e *snapshot.DirEntry) (object.ID, int) { return e.ObjectID, 0 }
	err = readAhead(ctx, r, r.walk(ctx, id), needs, func(ctx context.Context, e *snapshot.DirEntry) error {
		index, err := strconv.ParseInt(e.Name, 10, 40)
		offset := index * b.ChunkSize
		if err != nil || index < 0 || offset >= disk.Size || e.FileSize != min(b.ChunkSize, disk.Size-offset) {
			return fmt.Errorf("%.80q is no chunk of disk %s", e.Name, name)
		}
		reader, err := object.Open(ctx, r.contents, e.ObjectID)
		if err != nil {
			return err
		}
		defer reader.Close()
		if err := writing.Wait(); err != nil {
			return err
		}
		if _, err = io.ReadFull(reader, buffer[:e.FileSize]); err == nil {
			writing.Go(func() error { _, err := to.WriteAt(buffer[:e.FileSize], offset); return err })
		}
		return err
	})
	return cmp.Or(err, writing.Wait())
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
