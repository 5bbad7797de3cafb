package repository

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/kopia/kopia/repo/object"
	"github.com/kopia/kopia/snapshot"
)

const (
	// ChunkSize is the largest size of a disk's chunks, and the default size of RBD's objects.
	ChunkSize = 4 << 20
	// SmallChunkSize is the size of the chunks of new items. A changed chunk is sent entirely, and each needs memory.
	SmallChunkSize = 512 << 10

	groupSize = 256 // chunks in a directory, unless they are small
	schema    = 1
)

// groupSizeOf returns the number of chunks in a directory. frozen: part of the format
func groupSizeOf(chunkSize int64) int64 {
	if chunkSize == SmallChunkSize {
		return groupSize * ChunkSize / SmallChunkSize
	}
	return groupSize
}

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

	// Frequent marks a backup between the daily ones, which expires sooner.
	Frequent bool `json:"frequent,omitempty"`
	// Reread is set if a disk was read in full, because its changes since the previous backup were unknown.
	Reread bool `json:"reread,omitempty"`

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
	out, err = selectAsOf(r.catalog.backups(item), r.asOf)
	return out, cmp.Or(err, r.catalog.check())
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
