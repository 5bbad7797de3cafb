package export

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"roost/appliance/backup/repository"
)

// tree is the directory that receives a tree. Damage to one file leaves the others usable.
type tree struct {
	root   *os.Root
	buffer []byte
	failed int
	first  error
}

// writeTree writes the tree of a backup. It gets its name once it is complete.
func writeTree(ctx context.Context, r *repository.Repository, b *repository.Backup, dir *os.Root) error {
	const partial = repository.TreeDirectory + ".partial"
	if err := dir.Mkdir(partial, 0o700); err != nil {
		return err
	}
	root, err := dir.OpenRoot(partial)
	if err != nil {
		return err
	}
	defer root.Close()
	t := &tree{root: root, buffer: make([]byte, repository.ChunkSize)}
	if strings.HasPrefix(b.Item, "bucket/") {
		err = r.ReadTree(ctx, b, func(e *repository.Entry, content io.Reader) error {
			return t.note(e.Path, t.writeObject(e, content))
		})
	} else {
		err = r.Extract(ctx, b, t)
	}
	if t.failed > 0 {
		err = errors.Join(err, fmt.Errorf("%d files in %s are incomplete, such as %w", t.failed, partial, t.first))
	}
	if err != nil {
		return err
	}
	if err := t.at(".", func(dir int, _ string) error { return unix.Syncfs(dir) }); err != nil {
		return err
	}
	return dir.Rename(partial, repository.TreeDirectory)
}

// note records the failure of a file. It returns the error if further files would fail, too.
func (t *tree) note(name repository.Bytes, err error) error {
	if err == nil || errors.Is(err, unix.ENOSPC) {
		return err
	}
	t.failed, t.first = t.failed+1, cmp.Or(t.first, fmt.Errorf("%.200q: %w", name, err))
	return nil
}

// writeObject writes an object to a file with a name like its key.
func (t *tree) writeObject(e *repository.Entry, content io.Reader) error {
	name, parts := ".", strings.Split(string(e.Path), "/")
	for _, part := range parts[:len(parts)-1] {
		name = path.Join(name, repository.PortableName(part))
		if info, err := t.root.Lstat(name); err == nil && !info.IsDir() { // the bucket has both "a" and "a/b"
			name += "~"
		}
		if err := t.root.Mkdir(name, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
			return err
		}
	}
	last := parts[len(parts)-1]
	if last == "" && e.Size == 0 {
		return nil
	}
	name = path.Join(name, repository.PortableName(last))
	if err := t.writeFile(name, e.Size, content); err != nil {
		return err
	}
	return t.root.Chtimes(name, time.Time{}, time.Unix(e.ModTime[0], e.ModTime[1]))
}

func (t *tree) writeFile(name string, size int64, content io.Reader) error {
	file, err := t.root.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	if err = repository.CopySparse(file, content, t.buffer); err == nil {
		err = file.Truncate(size)
	}
	return cmp.Or(err, file.Close())
}

// at calls a function with the directory of a path, and the name in that.
func (t *tree) at(name string, do func(dir int, name string) error) error {
	name = path.Clean(name)
	dir, err := t.root.Open(path.Dir(name))
	if err != nil {
		return err
	}
	defer dir.Close()
	return do(int(dir.Fd()), path.Base(name))
}

// Create implements [repository.Destination].
func (t *tree) Create(e *repository.Entry, content io.Reader) (err error) {
	switch name := string(e.Path); {
	case name == "":
		return nil
	case e.Type() == repository.TypeDirectory:
		return t.root.Mkdir(path.Clean(name), 0o700)
	case e.Type() == repository.TypeFile:
		err = t.writeFile(name, e.Size, content)
	case e.Type() == repository.TypeSymlink:
		err = t.root.Symlink(string(e.Target), name)
	default:
		err = t.at(name, func(dir int, name string) error { return unix.Mknodat(dir, name, e.Mode, int(e.Device)) })
		if err != nil && permitted(err) == nil {
			return nil
		}
	}
	if err != nil {
		return t.note(e.Path, err)
	}
	return t.Finish(e)
}

// Link implements [repository.Destination].
func (t *tree) Link(name, existing repository.Bytes) error {
	return t.note(name, t.root.Link(string(existing), string(name)))
}

// Finish implements [repository.Destination].
func (t *tree) Finish(e *repository.Entry) error {
	return t.note(e.Path, t.at(string(e.Path), func(dir int, name string) error {
		mode, err := e.Mode&0o7777, unix.Fchownat(dir, name, int(e.UID), int(e.GID), unix.AT_SYMLINK_NOFOLLOW)
		if err != nil {
			mode, err = mode&^(unix.S_ISUID|unix.S_ISGID), permitted(err)
		}
		for _, a := range e.Attributes {
			file := fmt.Sprintf("/proc/self/fd/%d/%s", dir, name)
			err = cmp.Or(err, permitted(unix.Lsetxattr(file, string(a.Name), []byte(a.Value), 0)))
		}
		times := []unix.Timespec{{Nsec: unix.UTIME_OMIT}, {Sec: e.ModTime[0], Nsec: e.ModTime[1]}}
		err = cmp.Or(err, unix.UtimesNanoAt(dir, name, times, unix.AT_SYMLINK_NOFOLLOW))
		if e.Type() == repository.TypeSymlink {
			return err
		}
		return cmp.Or(err, unix.Fchmodat(dir, name, mode, 0))
	}))
}

// permitted ignores that only root may set owners and create devices, and that a file system has no such attribute. The
// index has them.
func permitted(err error) error {
	if errors.Is(err, unix.ENOTSUP) || errors.Is(err, unix.EPERM) && os.Geteuid() != 0 {
		return nil
	}
	return err
}
