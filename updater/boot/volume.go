package boot

import (
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"roost/images/durable"
)

// Volume is the EFI/Linux directory of a FAT file system. Nothing is durable until it is synced, and renames are not
// atomic. An add-on directory is created with its first file and removed with its last. A name may lead to another
// directory through "..".
type Volume interface {
	Names() ([]string, error)
	Extras() ([]string, error)                  // files in add-on directories, as DIRECTORY/FILE
	Size(name string) (int64, error)            // bytes
	Open(name string) (io.ReadCloser, error)    // reads from the device, bypassing the cache
	Create(name string) (durable.File, error)   // truncated
	Rename(from, to string) error               // the file to must not exist
	Remove(name string) error                   // a missing name is fs.ErrNotExist
	Sync() error                                // persists names
	Space() (size int64, free int64, err error) // bytes of the file system
}

// OpenVolume returns EFI/Linux of the partition mounted at mount. The partition should be checked first and mounted
// with dirsync, as [Partition.Use] does.
func OpenVolume(mount string) (Volume, error) {
	dir := filepath.Join(mount, "EFI", "Linux")
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, fmt.Errorf("cannot create %s: %w", dir, err)
	}
	return directory(dir), nil
}

type directory string

func (d directory) at(name string) string { return filepath.Join(string(d), name) }

func (d directory) Names() ([]string, error) {
	entries, err := os.ReadDir(string(d))
	if err != nil {
		return nil, err
	}
	var names []string
	for _, entry := range entries {
		if entry.Type().IsRegular() {
			names = append(names, entry.Name())
		}
	}
	return names, nil
}

func (d directory) Extras() ([]string, error) {
	var paths []string
	err := fs.WalkDir(os.DirFS(string(d)), ".", func(path string, entry fs.DirEntry, err error) error {
		if match, _ := filepath.Match("*"+extraSuffix+"/*", path); err == nil && match && entry.Type().IsRegular() {
			paths = append(paths, path)
		}
		return err
	})
	return paths, err
}

func (d directory) Size(name string) (int64, error) {
	info, err := os.Stat(d.at(name))
	if err != nil {
		return 0, err
	}
	return info.Size(), nil
}

func (d directory) Open(name string) (io.ReadCloser, error) {
	f, err := os.Open(d.at(name))
	if err != nil {
		return nil, err
	}
	// Drop clean pages so that the read comes from the device. This is only advisory: a cached read weakens the
	// verification but is safe.
	_ = unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED)
	return f, nil
}

func (d directory) Create(name string) (durable.File, error) {
	if err := os.MkdirAll(filepath.Dir(d.at(name)), 0o755); err != nil {
		return nil, err
	}
	return os.OpenFile(d.at(name), os.O_WRONLY|os.O_CREATE|os.O_TRUNC|unix.O_NOFOLLOW, 0o644)
}

func (d directory) Rename(from, to string) error { return os.Rename(d.at(from), d.at(to)) }

func (d directory) Remove(name string) error {
	err := os.Remove(d.at(name))
	if dir := filepath.Dir(name); strings.HasSuffix(dir, extraSuffix) {
		_ = os.Remove(d.at(dir)) // fails while it has other files
	}
	return err
}

func (d directory) Sync() error {
	f, err := os.Open(string(d))
	if err != nil {
		return err
	}
	defer f.Close()
	if err := f.Sync(); err != nil {
		return err
	}
	return unix.Syncfs(int(f.Fd())) // vfat writes the allocation table only then
}

func (d directory) Space() (size, free int64, err error) {
	var s unix.Statfs_t
	if err := unix.Statfs(string(d), &s); err != nil {
		return 0, 0, &os.PathError{Op: "statfs", Path: string(d), Err: err}
	}
	return int64(s.Blocks) * s.Bsize, int64(s.Bavail) * s.Bsize, nil
}
