// Package cephfs reads and restores the files of CephFS for backups, through libcephfs and without a mount.
//
// A volume is the name of a subvolume of Kubernetes, or empty for all other files.
//
// Promises: a backup reads a snapshot, which is of a parent directory and so never blocks the deletion of a subvolume.
// A restore writes to a temporary directory, and renames that when it is complete. The files that it replaces remain.
//
// Rejected: ceph fs subvolume snapshot clone for the last step of a restore, which would copy everything again, and
// drops hard links and special files.
package cephfs

import (
	"cmp"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"io"
	"strings"

	"roost/appliance/backup/repository"
	"roost/appliance/component/ceph/rbd"
	"roost/appliance/component/ceph/script"
)

var (
	//go:embed client.py
	client string
	//go:embed server.py
	server string
)

type arguments = script.Arguments

// FileSystem is a connection to CephFS. It is not safe for concurrent use.
type FileSystem struct{ process *script.Process }

// Connect connects to CephFS. The end of ctx ends the connection and its calls.
func Connect(ctx context.Context, to rbd.Access) (*FileSystem, error) {
	process, err := script.Start(ctx, client+server, arguments{"monitors": to.Monitors, "user": to.User, "key": to.Key})
	if err != nil {
		return nil, err
	}
	return &FileSystem{process}, nil
}

// Close ends the connection.
func (f *FileSystem) Close() error { return f.process.Close() }

func (f *FileSystem) call(method string, args arguments, result any) error {
	if args == nil {
		args = arguments{}
	}
	return f.process.Call(method, args, nil, result)
}

// IsLost reports whether a subvolume is missing, or whether the other files have been neither saved nor restored since
// the file system was created.
// With the name of a snapshot, it reports whether the subvolume is missing that.
func (f *FileSystem) IsLost(volume, snapshot string) (lost bool, err error) {
	err = f.call("is_lost", arguments{"volume": volume, "snapshot": snapshot}, &lost)
	return lost, err
}

// Exists reports whether the root has an entry with a name.
func (f *FileSystem) Exists(name string) (exists bool, err error) {
	err = f.call("exists", arguments{"directory": name}, &exists)
	return exists, err
}

// Snapshots returns /DIRECTORY@NAME for each snapshot, except those of backups and of Kubernetes.
func (f *FileSystem) Snapshots() (names []string, err error) {
	err = f.call("snapshots", nil, &names)
	return names, err
}

// Remove removes a subvolume.
func (f *FileSystem) Remove(volume string) error {
	if volume == "" {
		return errors.New("cannot remove a subvolume without a name")
	}
	return f.call("remove", arguments{"volume": volume}, nil)
}

// Sweep removes the snapshots and directories that interrupted jobs have left, and the subvolumes that were replaced a
// week ago. It keeps none of those in a nearly full pool.
func (f *FileSystem) Sweep() error { return f.call("sweep", nil, nil) }

// Read calls save with a snapshot of a volume, and then removes that.
func (f *FileSystem) Read(volume string, save func(*repository.Tree) error) error {
	err := f.call("start_backup", arguments{"volume": volume}, nil)
	if err == nil {
		err = save(&repository.Tree{Entries: f.entries, Open: func(e *repository.Entry) (io.Reader, error) {
			return io.NewSectionReader(file{f, e.Path}, 0, e.Size), nil
		}})
	}
	return cmp.Or(err, f.call("end_backup", nil, nil))
}

func (f *FileSystem) entries(yield func(*repository.Entry, error) bool) {
	for {
		var batch []*repository.Entry
		if err := f.call("entries", nil, &batch); err != nil {
			yield(nil, err)
			return
		}
		for _, e := range batch {
			if !yield(e, nil) {
				return
			}
		}
		if len(batch) == 0 {
			return
		}
	}
}

// file is a file in the snapshot, or the one that is being restored.
type file struct {
	*FileSystem
	path repository.Bytes
}

func (f file) ReadAt(p []byte, offset int64) (int, error) {
	if err := f.call("read", arguments{"path": f.path, "offset": offset, "length": len(p)}, p); err != nil {
		return 0, err
	}
	return len(p), nil
}

func (f file) WriteAt(p []byte, offset int64) (int, error) {
	if err := f.process.Call("write", arguments{"offset": offset}, p, nil); err != nil {
		return 0, err
	}
	return len(p), nil
}

// Place is the destination of a restore.
type Place struct {
	Volume    string // volume that is created or replaced, unless there is a directory; no client may have mounted it
	Quota     int64  // bytes; a subvolume keeps a larger one
	Directory string // name of a new one in the root
}

// Stage calls write with a temporary directory, for [FileSystem.Commit].
func (f *FileSystem) Stage(to Place, write func(repository.Destination) error) error {
	if d := to.Directory; strings.ContainsAny(d, "/\x00") || strings.HasPrefix(d, ".") || d == "volumes" {
		return fmt.Errorf("want the name of a new directory in the root of CephFS, not %.80q", d)
	}
	err := f.call("stage", arguments{"volume": to.Volume, "directory": to.Directory}, nil)
	if err == nil {
		err = write(staging{f, make([]byte, repository.ChunkSize)})
	}
	if err != nil {
		f.discard(to)
	}
	return err
}

// Commit moves the directory that was staged last to its place. If it has replaced the files of the root, it returns
// the directory that has them now.
func (f *FileSystem) Commit(to Place) (aside string, err error) {
	err = f.call("commit", arguments{"volume": to.Volume, "directory": to.Directory, "quota": to.Quota}, &aside)
	if err != nil {
		f.discard(to)
	}
	return aside, err
}

func (f *FileSystem) discard(staged Place) {
	_ = f.call("discard", arguments{"volume": staged.Volume}, nil) // otherwise the next sweep does
}

// staging is the temporary directory of a restore.
type staging struct {
	*FileSystem
	buffer []byte
}

func (s staging) Create(e *repository.Entry, content io.Reader) error {
	err := s.call("create", arguments{"entry": e}, nil)
	if err == nil && e.Type() == repository.TypeFile {
		err = repository.CopySparse(file{FileSystem: s.FileSystem}, content, s.buffer)
	}
	if err != nil || e.Type() == repository.TypeDirectory {
		return err
	}
	return s.Finish(e)
}

func (s staging) Link(path, existing repository.Bytes) error {
	return s.call("link", arguments{"path": path, "existing": existing}, nil)
}

func (s staging) Finish(e *repository.Entry) error {
	return s.call("finish", arguments{"entry": e}, nil)
}
