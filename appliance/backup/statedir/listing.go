package statedir

import (
	"archive/tar"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"roost/appliance/backup/tarstream"
)

// file is an entry of a directory.
type file struct {
	header  tar.Header
	version version
}

// version differs whenever a file does, unless it has changed within the resolution of the kernel's clock, or through a
// mapping that was dirty already.
type version struct {
	inode   uint64
	size    int64
	changed time.Time
}

func versionOf(info fs.FileInfo) version {
	stat := info.Sys().(*syscall.Stat_t)
	return version{stat.Ino, stat.Size, time.Unix(stat.Ctim.Unix())}
}

// lister lists a tree. Its owner may change it meanwhile, so no path may leave the root.
type lister struct {
	volumes []string // names of directories whose content is omitted if they are mount points
	device  uint64   // device of the root
	files   []file
}

// list returns the files below a root, and the root, in the order of a stream. It omits sockets.
func list(ctx context.Context, root *os.Root, volumes []string) ([]file, error) {
	l := &lister{}
	for _, path := range volumes {
		if name, inside := strings.CutPrefix(path, root.Name()+"/"); inside {
			l.volumes = append(l.volumes, "./"+name+"/")
		}
	}
	err := l.addDirectory(ctx, root, "./")
	slices.SortFunc(l.files, func(a, b file) int { return strings.Compare(a.header.Name, b.header.Name) })
	return l.files, err
}

func (l *lister) addDirectory(ctx context.Context, root *os.Root, name string) error {
	dir, err := root.Open(".")
	if err != nil {
		return err
	}
	defer dir.Close()
	info, err := dir.Stat()
	if err != nil {
		return err
	}
	if err := l.add(dir, ".", name, info); err != nil {
		return err
	}
	device := info.Sys().(*syscall.Stat_t).Dev
	if name == "./" {
		l.device = device
	} else if device != l.device && slices.Contains(l.volumes, name) {
		return nil
	}
	children, err := dir.Readdirnames(0)
	for _, child := range children {
		if err == nil {
			err = l.addChild(ctx, root, dir, name, child)
		}
		if errors.Is(err, fs.ErrNotExist) { // the version of its directory shows that
			err = nil
		}
	}
	return errors.Join(err, ctx.Err())
}

func (l *lister) addChild(ctx context.Context, root *os.Root, dir *os.File, parent, child string) error {
	info, err := root.Lstat(child)
	if err != nil || info.Mode().Type() == fs.ModeSocket {
		return err
	}
	if !info.IsDir() {
		return l.add(dir, child, parent+child, info)
	}
	inner, err := root.OpenRoot(child)
	if err != nil {
		return err
	}
	defer inner.Close()
	return l.addDirectory(ctx, inner, parent+child+"/")
}

func (l *lister) add(dir *os.File, child, name string, info fs.FileInfo) (err error) {
	path := pathIn(dir, child)
	target := ""
	if info.Mode().Type() == fs.ModeSymlink {
		target, err = os.Readlink(path)
		if err != nil {
			return err
		}
	}
	h, err := tar.FileInfoHeader(unnamed{info}, target)
	if err != nil {
		return err
	}
	h.Name = name
	h.AccessTime = time.Time{}
	h.ChangeTime = time.Time{}
	h.PAXRecords, err = readAttributes(path)
	if err != nil {
		return fmt.Errorf("cannot read the attributes of %.200q: %w", name, err)
	}
	if stat := info.Sys().(*syscall.Stat_t); stat.Nlink > 1 && info.Mode().IsRegular() && stat.Dev == l.device {
		h.PAXRecords[tarstream.Inode] = strconv.FormatUint(stat.Ino, 10)
	}
	l.files = append(l.files, file{*h, versionOf(info)})
	return nil
}

// unnamed keeps package tar from looking up the names of owners.
type unnamed struct{ fs.FileInfo }

func (unnamed) Uname() (string, error) { return "", nil }
func (unnamed) Gname() (string, error) { return "", nil }

// pathIn returns a path of an entry that does not depend on the directories above it.
func pathIn(dir *os.File, name string) string {
	return fmt.Sprintf("/proc/self/fd/%d/%s", dir.Fd(), name)
}

// readAttributes returns the extended attributes of a file as PAX records.
func readAttributes(path string) (map[string]string, error) {
	const limit = 64 << 10 // bytes of the list and of a value, in Linux
	records := map[string]string{}
	if n, err := unix.Llistxattr(path, nil); errors.Is(err, unix.ENOTSUP) || n == 0 && err == nil {
		return records, nil
	}
	buffer := make([]byte, limit)
	n, err := unix.Llistxattr(path, buffer)
	if err != nil {
		return nil, err
	}
	for name := range strings.SplitSeq(string(buffer[:n]), "\x00") {
		if name == "" || name == idAttribute() {
			continue
		}
		n, err = unix.Lgetxattr(path, name, buffer)
		if err != nil {
			return nil, err
		}
		records[tarstream.AttributePrefix+name] = string(buffer[:n])
	}
	return records, nil
}
