package durable

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"roost/images/filesystem"
)

// Open opens the directory at path, creating it and its parents if necessary. Files are created with perm (0o600 for
// secrets), and new directories with perm plus the matching search bits.
func Open(path string, perm fs.FileMode) (*Dir, error) {
	path = filepath.Clean(path)
	if err := makeDirectory(path, perm|perm>>2&0o111); err != nil {
		return nil, fmt.Errorf("cannot create directory %s: %w", path, err)
	}
	d, err := On(disk{path: path, perm: perm})
	if err != nil {
		return nil, fmt.Errorf("cannot open directory %s: %w", path, err)
	}
	return d, nil
}

// Disk returns the directory at path as a raw Medium, creating it and its parents if necessary. It is for callers that
// append to files and order their own writes. All others should use [Open].
func Disk(path string, perm fs.FileMode) (Medium, error) {
	path = filepath.Clean(path)
	if err := makeDirectory(path, perm|perm>>2&0o111); err != nil {
		return nil, fmt.Errorf("cannot create directory %s: %w", path, err)
	}
	return disk{path: path, perm: perm}, nil
}

// Move durably renames from to to, replacing any existing file: it syncs the file, renames it, and syncs both
// directories. It is for large files that were written incrementally. Both paths must be on the same file system.
func Move(from, to string) error {
	for _, step := range []func() error{
		func() error { return filesystem.Sync(from) },
		func() error { return filesystem.Rename(from, to) },
		func() error { return filesystem.Sync(filepath.Dir(to)) },
		func() error { return filesystem.Sync(filepath.Dir(from)) },
	} {
		if err := step(); err != nil {
			return fmt.Errorf("cannot move %s to %s: %w", from, to, err)
		}
	}
	return nil
}

// makeDirectory is like os.MkdirAll, but syncs each new directory entry.
func makeDirectory(path string, perm fs.FileMode) error {
	info, err := os.Stat(path)
	switch {
	case err == nil && info.IsDir():
		return nil
	case err == nil:
		return &fs.PathError{Op: "mkdir", Path: path, Err: syscall.ENOTDIR}
	case !errors.Is(err, fs.ErrNotExist), filepath.Dir(path) == path: // on Windows, the drive may be missing
		return err
	}
	parent := filepath.Dir(path)
	if err := makeDirectory(parent, perm); err != nil {
		return err
	}
	if err := filesystem.Mkdir(path, perm); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return filesystem.Sync(parent)
}

// disk implements Medium on a real directory.
type disk struct {
	path string
	perm fs.FileMode
}

func (d disk) at(name string) string { return filepath.Join(d.path, name) }

func (d disk) Create(name string) (File, error) {
	return filesystem.OpenFile(d.at(name), os.O_WRONLY|os.O_CREATE|os.O_TRUNC|filesystem.NoFollow, d.perm)
}

func (d disk) ReadFile(name string) ([]byte, error) { return os.ReadFile(d.at(name)) }
func (d disk) Remove(name string) error             { return os.Remove(d.at(name)) }
func (d disk) Sync() error                          { return filesystem.Sync(d.path) }

func (d disk) Rename(from, to string, replace bool) error {
	if replace {
		return filesystem.Rename(d.at(from), d.at(to))
	}
	if err := filesystem.RenameNew(d.at(from), d.at(to)); err != nil {
		return &os.LinkError{Op: "rename", Old: from, New: to, Err: err}
	}
	return nil
}

func (d disk) Names() ([]string, error) {
	entries, err := os.ReadDir(d.path)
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
