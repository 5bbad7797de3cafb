package filesystem

import (
	"cmp"
	"crypto/rand"
	"errors"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"strings"
	"time"
	"unsafe"

	"golang.org/x/sys/windows"
)

// filesystem_unix.go documents the exported names. The comments here describe only the differences.
const (
	NoFollow = windows.FILE_FLAG_OPEN_REPARSE_POINT
	ErrFull  = windows.ERROR_DISK_FULL
	ErrQuota = windows.ERROR_DISK_QUOTA_EXCEEDED
)

// security returns the attributes of a new file or directory. A private one inherits nothing, and admits only the user
// and the system.
func security(perm fs.FileMode) (*windows.SecurityAttributes, error) {
	if perm&0o077 != 0 {
		return nil, nil
	}
	user, err := windows.GetCurrentProcessToken().GetTokenUser()
	if err != nil {
		return nil, err
	}
	allow := "(A;;FA;;;"
	if perm.IsDir() {
		allow = "(A;OICI;FA;;;" // its files and directories inherit the entry
	}
	a := &windows.SecurityAttributes{Length: uint32(unsafe.Sizeof(windows.SecurityAttributes{}))}
	a.SecurityDescriptor, err = windows.SecurityDescriptorFromString(
		"D:P" + allow + user.User.Sid.String() + ")" + allow + "SY)")
	return a, err
}

// OpenFile cannot use package os, which passes neither an access control list nor FILE_SHARE_DELETE.
func OpenFile(name string, flag int, perm fs.FileMode) (*os.File, error) {
	handle, err := open(name, flag, perm)
	if err != nil {
		return nil, &fs.PathError{Op: "open", Path: name, Err: err}
	}
	return os.NewFile(uintptr(handle), name), nil
}

func open(name string, flag int, perm fs.FileMode) (windows.Handle, error) {
	path, invalid := windows.UTF16PtrFromString(name)
	attributes, err := security(perm)
	if err := cmp.Or(invalid, err); err != nil {
		return 0, err
	}
	access := uint32(windows.GENERIC_READ)
	disposition := uint32(windows.OPEN_EXISTING)
	if flag&(os.O_WRONLY|os.O_RDWR) != 0 {
		access |= windows.GENERIC_WRITE
	}
	switch flag &^ (os.O_WRONLY | os.O_RDWR | NoFollow) {
	case 0:
	case os.O_CREATE | os.O_EXCL:
		disposition = windows.CREATE_NEW
		flag |= NoFollow
	case os.O_CREATE, os.O_CREATE | os.O_TRUNC:
		disposition = windows.OPEN_ALWAYS // CREATE_ALWAYS excludes NoFollow
	default:
		return 0, errors.ErrUnsupported
	}
	const share = windows.FILE_SHARE_READ | windows.FILE_SHARE_WRITE | windows.FILE_SHARE_DELETE
	options := uint32(windows.FILE_ATTRIBUTE_NORMAL | flag&NoFollow)
	handle, err := windows.CreateFile(path, access, share, attributes, disposition, options, 0)
	if err != nil || flag&os.O_TRUNC == 0 {
		return handle, err
	}
	if kind, _ := windows.GetFileType(handle); kind != windows.FILE_TYPE_CHAR && kind != windows.FILE_TYPE_PIPE {
		if err := windows.SetEndOfFile(handle); err != nil {
			return 0, errors.Join(err, windows.CloseHandle(handle))
		}
	}
	return handle, nil
}

// CreateTemp tries only one name, which has 80 random bits.
func CreateTemp(dir, pattern string) (*os.File, error) {
	prefix, suffix, _ := strings.Cut(pattern, "*")
	name := filepath.Join(cmp.Or(dir, os.TempDir()), prefix+rand.Text()[:16]+suffix)
	return OpenFile(name, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
}

// Mkdir also makes the later content of a private directory private.
func Mkdir(name string, perm fs.FileMode) error {
	path, invalid := windows.UTF16PtrFromString(name)
	attributes, err := security(perm | fs.ModeDir)
	if err = cmp.Or(invalid, err); err == nil {
		err = windows.CreateDirectory(path, attributes)
	}
	if err != nil {
		return &fs.PathError{Op: "mkdir", Path: name, Err: err}
	}
	return nil
}

// MkdirAll applies the mode only to the last directory.
func MkdirAll(name string, perm fs.FileMode) error {
	if err := os.MkdirAll(filepath.Dir(filepath.Clean(name)), perm); err != nil {
		return err
	}
	if err := Mkdir(name, perm); err != nil && !isDir(name) {
		return err
	}
	return nil
}

func isDir(name string) bool {
	info, err := os.Stat(name)
	return err == nil && info.IsDir()
}

// Rename fails, and changes nothing, if another program keeps the existing file open.
func Rename(from, to string) error {
	if err := move(from, to, windows.MOVEFILE_REPLACE_EXISTING); err != nil {
		return &os.LinkError{Op: "rename", Old: from, New: to, Err: err}
	}
	return nil
}

// RenameNew works on all file systems.
func RenameNew(from, to string) error { return move(from, to, 0) }

// move retries for two seconds, as the go command does, because readers and virus scanners block a rename.
func move(from, to string, flags uint32) error {
	source, sourceErr := windows.UTF16PtrFromString(from)
	target, targetErr := windows.UTF16PtrFromString(to)
	if err := cmp.Or(sourceErr, targetErr); err != nil {
		return err
	}
	for start := time.Now(); ; time.Sleep(20 * time.Millisecond) {
		err := windows.MoveFileEx(source, target, flags|windows.MOVEFILE_WRITE_THROUGH)
		busy := err == windows.ERROR_ACCESS_DENIED || err == windows.ERROR_SHARING_VIOLATION
		if !busy || time.Since(start) > 2*time.Second {
			return err
		}
	}
}

// Sync ignores errors for a directory, which only some file systems and users can flush. Renames write through instead.
func Sync(name string) error {
	f, err := os.OpenFile(name, os.O_WRONLY|windows.FILE_FLAG_BACKUP_SEMANTICS, 0o600) // a flush needs write access
	if err == nil {
		err = errors.Join(f.Sync(), f.Close())
	}
	if err != nil && !isDir(name) {
		return err
	}
	return nil
}

// OpenLock opens the file lock.tmp in the directory, because Windows locks only files. The file remains.
func OpenLock(dir string) (*os.File, error) {
	return os.OpenFile(filepath.Join(dir, "lock.tmp"), os.O_RDWR|os.O_CREATE, 0o644)
}

// Lock locks one byte far beyond the content, because others cannot read a locked range.
func Lock(f *os.File) error { return lock(f, 0) }

// TryLock locks the same byte.
func TryLock(f *os.File) error { return lock(f, windows.LOCKFILE_FAIL_IMMEDIATELY) }

// Unlock only closes the file, because no child process inherits it.
func Unlock(f *os.File) error { return f.Close() }

func lock(f *os.File, flags uint32) error {
	at := &windows.Overlapped{OffsetHigh: math.MaxInt32}
	return windows.LockFileEx(windows.Handle(f.Fd()), flags|windows.LOCKFILE_EXCLUSIVE_LOCK, 0, 1, 0, at)
}

// Space considers the user's quota.
func Space(dir string) (size, free int64, err error) {
	var total, available uint64
	path, err := windows.UTF16PtrFromString(filepath.Clean(dir) + `\`) // a share needs the backslash
	if err == nil {
		err = windows.GetDiskFreeSpaceEx(path, &available, &total, nil)
	}
	return int64(total), int64(available), err
}

// CheckWritable creates and removes a file.
func CheckWritable(dir string) error {
	f, err := os.CreateTemp(dir, "roost")
	if err != nil {
		return err
	}
	return errors.Join(f.Close(), os.Remove(f.Name()))
}

// AllowHoles marks the file as sparse.
func AllowHoles(f *os.File) {
	_ = windows.DeviceIoControl(windows.Handle(f.Fd()), windows.FSCTL_SET_SPARSE, nil, 0, nil, 0, new(uint32), nil)
}
