//go:build unix

package filesystem

import (
	"errors"
	"io/fs"
	"os"

	"golang.org/x/sys/unix"
)

const (
	// NoFollow is the flag that keeps [OpenFile] from following a symbolic link.
	NoFollow = unix.O_NOFOLLOW
	// ErrFull is the error of a write to a full file system.
	ErrFull = unix.ENOSPC
	// ErrQuota is the error of a write beyond the user's quota.
	ErrQuota = unix.EDQUOT
)

// OpenFile is like [os.OpenFile]. Windows supports neither O_APPEND nor O_SYNC.
func OpenFile(name string, flag int, perm fs.FileMode) (*os.File, error) {
	return os.OpenFile(name, flag, perm)
}

// CreateTemp is like [os.CreateTemp]. The file is private.
func CreateTemp(dir, pattern string) (*os.File, error) { return os.CreateTemp(dir, pattern) }

// Mkdir is like [os.Mkdir].
func Mkdir(name string, perm fs.FileMode) error { return os.Mkdir(name, perm) }

// MkdirAll is like [os.MkdirAll].
func MkdirAll(name string, perm fs.FileMode) error { return os.MkdirAll(name, perm) }

// Rename atomically renames a file, and replaces any existing one.
func Rename(from, to string) error { return os.Rename(from, to) }

// RenameNew atomically renames a file, or fails with [fs.ErrExist]. Its error may omit the names.
func RenameNew(from, to string) error {
	err := renameExclusive(from, to)
	if errors.Is(err, unix.EINVAL) || errors.Is(err, errNoExclusive) {
		// The file system does not support the flag. Creating a hard link is also exclusive.
		if err = os.Link(from, to); err == nil {
			err = os.Remove(from)
		}
	}
	return err
}

// Sync persists the content of a file, or the names in a directory.
func Sync(name string) error {
	f, err := os.Open(name)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}

// OpenLock opens the file whose lock protects a directory.
func OpenLock(dir string) (*os.File, error) { return os.Open(dir) }

// Lock waits for the exclusive lock of a file.
func Lock(f *os.File) error { return unix.Flock(int(f.Fd()), unix.LOCK_EX) }

// TryLock is like [Lock], but fails instead of waiting.
func TryLock(f *os.File) error { return unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB) }

// Unlock releases the lock and closes the file. Closing alone leaves the lock to a child process that has been forked,
// until it executes its program.
func Unlock(f *os.File) error { return errors.Join(unix.Flock(int(f.Fd()), unix.LOCK_UN), f.Close()) }

// Space returns the size of a directory's file system, and the part that a user can still fill, in bytes.
func Space(dir string) (size, free int64, err error) {
	var s unix.Statfs_t
	err = unix.Statfs(dir, &s)
	return int64(s.Blocks) * int64(s.Bsize), int64(s.Bavail) * int64(s.Bsize), err
}

// CheckWritable fails unless the user may create files in a directory.
func CheckWritable(dir string) error { return unix.Access(dir, unix.W_OK) }

// AllowHoles lets the unwritten parts of a new file take no space, if its file system supports that.
func AllowHoles(*os.File) {}
