package repository

import (
	"context"
	"fmt"
	iofs "io/fs"
	"strings"

	"github.com/kopia/kopia/fs"
	"github.com/kopia/kopia/snapshot"
	"github.com/kopia/kopia/snapshot/snapshotfs"
)

// Kopia keeps an entire directory in memory, and its maintenance reads many at once. The entries of a directory beyond
// maxEntries are therefore in subdirectories.
const maxEntries, partEntries = 50_000, 2000

// page is a directory of kopia.
type page struct {
	manifest snapshotfs.DirManifestBuilder
	names    map[string]bool
}

// add renames an entry whose name is taken, as by the keys "a" and "a/b".
func (p *page) add(e *snapshot.DirEntry) {
	if p.names == nil {
		p.names = map[string]bool{}
	}
	for p.names[e.Name] {
		e.Name += "~"
	}
	p.names[e.Name] = true
	p.manifest.AddEntry(e)
}

// folder is a directory of a tree that is being written.
type folder struct {
	path        string
	self        *snapshot.DirEntry
	first, part page
}

// folders writes the directories of a tree, given its entries in order.
type folders struct {
	saver *saver
	open  []*folder // the root, down to the current directory
}

func newFolders(s *saver) folders {
	root := &folder{self: &snapshot.DirEntry{Name: TreeDirectory, Permissions: 0o700, ModTime: s.time}}
	return folders{s, []*folder{root}}
}

func (f *folders) current() *folder { return f.open[len(f.open)-1] }

func dirEntry(name string, e *Entry) *snapshot.DirEntry {
	mode := iofs.FileMode(e.Mode & 0o777)
	for bit, flag := range []iofs.FileMode{iofs.ModeSticky, iofs.ModeSetgid, iofs.ModeSetuid} {
		if e.Mode&(0o1000<<bit) != 0 {
			mode |= flag
		}
	}
	if e.Type() == TypeObject {
		mode = 0o600
	}
	return &snapshot.DirEntry{
		Name: name, Type: snapshot.EntryTypeFile, Permissions: snapshot.Permissions(mode), FileSize: e.Size,
		ModTime: fs.UTCTimestamp(e.ModTime[0]*1e9 + e.ModTime[1]), UserID: e.UID, GroupID: e.GID, ObjectID: e.Object,
	}
}

// add adds an entry. Kopia has no type for special files, so only the index has them.
func (f *folders) add(ctx context.Context, e *Entry) error {
	for !strings.HasPrefix(string(e.Path), f.current().path) {
		if err := f.leave(ctx); err != nil {
			return err
		}
	}
	name, rest, inside := strings.Cut(string(e.Path[len(f.current().path):]), "/")
	for ; inside; name, rest, inside = strings.Cut(rest, "/") {
		self := dirEntry(PortableName(name), &Entry{Mode: TypeDirectory | 0o700, ModTime: e.ModTime})
		f.open = append(f.open, &folder{path: string(e.Path[:len(e.Path)-len(rest)]), self: self})
	}
	switch entry := dirEntry(PortableName(name), e); {
	case e.Type() == TypeDirectory:
		f.current().self = dirEntry(f.current().self.Name, e)
	case e.Type() == TypeSymlink:
		entry.Type = snapshot.EntryTypeSymlink
		entry.FileSize = int64(len(e.Target))
		return f.insert(ctx, entry)
	case e.hasContent() && (name != "" || e.Size > 0): // an empty object "a/" only marks a directory
		return f.insert(ctx, entry)
	}
	return nil
}

func (f *folders) insert(ctx context.Context, e *snapshot.DirEntry) error {
	dir := f.current()
	if len(dir.first.names) < f.saver.maxEntries {
		dir.first.add(e)
	} else {
		dir.part.add(e)
		if len(dir.part.names) == partEntries {
			return f.savePart(ctx, dir)
		}
	}
	return nil
}

func (f *folders) savePart(ctx context.Context, dir *folder) error {
	name := fmt.Sprintf("roost-part-%06d", len(dir.first.names)-f.saver.maxEntries+1)
	entry, err := f.saver.saveDirectory(ctx, name, dir.part.manifest.Build(dir.self.ModTime, ""))
	dir.first.add(entry)
	dir.part = page{}
	return err
}

// save writes the current directory, and returns its entry.
func (f *folders) save(ctx context.Context) (*snapshot.DirEntry, error) {
	dir := f.current()
	f.open[len(f.open)-1] = nil
	f.open = f.open[:len(f.open)-1]
	if len(dir.part.names) > 0 {
		if err := f.savePart(ctx, dir); err != nil {
			return nil, err
		}
	}
	self := dir.self
	entry, err := f.saver.saveDirectory(ctx, self.Name, dir.first.manifest.Build(self.ModTime, ""))
	entry.Permissions = self.Permissions
	entry.ModTime = self.ModTime
	entry.UserID = self.UserID
	entry.GroupID = self.GroupID
	return entry, err
}

func (f *folders) leave(ctx context.Context) error {
	entry, err := f.save(ctx)
	if err != nil {
		return err
	}
	return f.insert(ctx, entry)
}

// close writes all directories, and returns the entry of the root.
func (f *folders) close(ctx context.Context) (*snapshot.DirEntry, error) {
	for len(f.open) > 1 {
		if err := f.leave(ctx); err != nil {
			return nil, err
		}
	}
	return f.save(ctx)
}
