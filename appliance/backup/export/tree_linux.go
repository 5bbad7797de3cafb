package export

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"strings"

	"golang.org/x/sys/unix"

	"roost/appliance/backup/repository"
)

// treeNote describes what an exported tree omits on this system.
const treeNote = ""

// objectName returns the file name for a part of an object's key.
func objectName(part string) string { return repository.PortableName(part) }

// closeFile does not sync, because one call persists the entire tree.
func closeFile(file *os.File) error { return file.Close() }

func (t *tree) sync() error {
	return t.at(".", func(dir int, _ string) error { return unix.Syncfs(dir) })
}

// destination returns the receiver of a tree of files.
func (t *tree) destination() repository.Destination { return t }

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
		mode := e.Mode & 0o7777
		err := unix.Fchownat(dir, name, int(e.UID), int(e.GID), unix.AT_SYMLINK_NOFOLLOW)
		if err != nil {
			mode = mode &^ (unix.S_ISUID | unix.S_ISGID)
			err = permitted(err)
		}
		for _, a := range e.Attributes {
			if strings.HasPrefix(string(a.Name), "ceph.dir.") { // another CephFS has other pools and ranks
				continue
			}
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
