// Package backupfile lists and fetches single files of a backup, on the operator's computer.
//
// The site reads a tree of files or objects itself. Of a disk, it only sends chunks: they are served by NBD to
// libguestfs, whose virtual machine mounts the file systems.
//
// Promises: no kernel of a host or of this computer parses a guest's file system. Whatever a backup contains, nothing
// is written outside the destination, nothing is overwritten, and the destination gets its name only once complete.
//
// Rejected: readers of file systems in Go, which know neither LVM nor the journal of a disk that was not frozen.
package backupfile

import (
	"context"
	"io"
	"time"

	"roost/appliance/api"
	"roost/appliance/client"
)

// Source is the files of a backup.
type Source interface {
	// List returns the entries of a directory, or only the file with that path.
	List(ctx context.Context, path string) ([]api.BackupFile, error)
	// Fetch writes a file or a directory.
	Fetch(ctx context.Context, path string, to *Destination) error
}

// Tree is a backup with files or objects.
type Tree struct {
	Site   *client.Client
	Backup string
	AsOf   time.Time
}

// List implements [Source].
func (t Tree) List(ctx context.Context, path string) ([]api.BackupFile, error) {
	return t.Site.BackupFiles(ctx, api.BackupPath{Backup: t.Backup, Path: path, AsOf: t.AsOf})
}

// Fetch implements [Source].
func (t Tree) Fetch(ctx context.Context, path string, to *Destination) error {
	at := api.BackupPath{Backup: t.Backup, Path: path, AsOf: t.AsOf}
	return t.Site.FetchBackupFiles(ctx, at, func(archive io.Reader) error { return to.Extract(archive) })
}
