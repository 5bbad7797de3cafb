package statedir

import (
	"archive/tar"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"

	"roost/appliance/backup/tarstream"
)

const (
	// asideSuffix and a time follow the path of a directory in that of its replaced files, and of incomplete ones.
	asideSuffix = ".replaced-"
	asideTime   = "20060102T150405.000Z"
	asideAge    = 7 * 24 * time.Hour

	reserve = 128 << 20 // bytes that a restore leaves free, for the site's store
)

// restore extracts a stream beside a directory, and exchanges the two.
func restore(ctx context.Context, services Services, r request, in io.Reader) error {
	if err := checkReplaceable(r); err != nil {
		return err
	}
	aside := r.Path + asideSuffix + time.Now().UTC().Format(asideTime)
	if err := os.Mkdir(aside, 0o700); err != nil {
		return err
	}
	err := extract(aside, tarstream.NewReader(cancelable{ctx, in}))
	if err == nil {
		err = cmp.Or(unix.Setxattr(aside, idAttribute(), []byte(r.ID), 0), syncDisk(aside))
	}
	if err == nil {
		err = services.Stop(ctx, r.Path, r.GroupUnits)
	}
	if err == nil {
		err = checkReplaceable(r) // the transfer may have taken hours
	}
	if err == nil {
		err = unix.Renameat2(unix.AT_FDCWD, aside, unix.AT_FDCWD, r.Path, unix.RENAME_EXCHANGE)
	}
	if err != nil {
		releaseErr := services.Release()
		removeErr := os.RemoveAll(aside)
		return errors.Join(err, releaseErr, removeErr)
	}
	_ = os.Remove(aside) // only if it is empty
	syncErr := syncDisk(r.Path)
	releaseErr := services.Release()
	return errors.Join(syncErr, releaseErr)
}

func checkReplaceable(r request) error {
	if err := os.MkdirAll(r.Path, 0o755); err != nil {
		return err
	}
	mounts, err := mountinfo.GetMounts(mountinfo.PrefixFilter(r.Path))
	if err != nil {
		return err
	}
	if len(mounts) > 0 {
		return fmt.Errorf("%s is a mount point; unmount it, or use roost backup export", mounts[0].Mountpoint)
	}
	entries, err := os.ReadDir(r.Path)
	if len(entries) > 0 && !r.Replace {
		return fmt.Errorf("%s is not empty; add --replace", r.Path)
	}
	return err
}

// removeExpired removes the replaced files of a directory once they are old.
func removeExpired(dir string, now time.Time) error {
	siblings, err := os.ReadDir(filepath.Dir(dir))
	for _, s := range siblings {
		stamp, isAside := strings.CutPrefix(s.Name(), filepath.Base(dir)+asideSuffix)
		if at, failure := time.Parse(asideTime, stamp); isAside && failure == nil && now.Sub(at) > asideAge {
			err = errors.Join(err, os.RemoveAll(filepath.Join(filepath.Dir(dir), s.Name())))
		}
	}
	return err
}

// extraction writes a stream to a new directory, which only root can enter until it is complete.
type extraction struct {
	root        *os.Root
	links       map[string]string // the first name of each inode
	directories []*tar.Header
	buffer      []byte
}

func extract(dir string, from *tarstream.Reader) error {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer root.Close()
	x := &extraction{root: root, links: map[string]string{}, buffer: make([]byte, 64<<10)}
	for {
		h, err := from.Next()
		if err == io.EOF {
			break
		} else if err != nil {
			return err
		}
		if err := x.add(h, from); err != nil {
			return fmt.Errorf("cannot restore %.200q: %w", h.Name, err)
		}
	}
	for _, h := range slices.Backward(x.directories) {
		if err := x.setAttributes(h); err != nil {
			return fmt.Errorf("cannot restore %.200q: %w", h.Name, err)
		}
	}
	return nil
}

func (x *extraction) add(h *tar.Header, content io.Reader) (err error) {
	name := path.Clean(h.Name)
	inode := h.PAXRecords[tarstream.Inode]
	nodes := map[byte]uint32{tar.TypeFifo: unix.S_IFIFO, tar.TypeChar: unix.S_IFCHR, tar.TypeBlock: unix.S_IFBLK}
	switch {
	case h.Typeflag == tar.TypeDir:
		x.directories = append(x.directories, h)
		if name == "." {
			return nil
		}
		return x.root.Mkdir(name, 0o700)
	case x.links[inode] != "":
		return x.root.Link(x.links[inode], name)
	case h.Typeflag == tar.TypeReg:
		err = x.writeFile(name, h.Size, content)
	case h.Typeflag == tar.TypeSymlink:
		err = x.root.Symlink(h.Linkname, name)
	case nodes[h.Typeflag] != 0:
		device := int(unix.Mkdev(uint32(h.Devmajor), uint32(h.Devminor)))
		err = x.at(name, func(path string) error { return unix.Mknod(path, nodes[h.Typeflag], device) })
	default:
		err = errors.New("its type is unknown")
	}
	if err != nil {
		return err
	}
	if inode != "" {
		x.links[inode] = name
	}
	return x.setAttributes(h)
}

// writeFile leaves holes in place of zeros.
func (x *extraction) writeFile(name string, size int64, content io.Reader) error {
	f, err := x.root.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	for offset := int64(0); offset < size && err == nil; offset += int64(len(x.buffer)) {
		block := x.buffer[:min(int64(len(x.buffer)), size-offset)]
		if _, err = io.ReadFull(content, block); err == nil && len(bytes.TrimLeft(block, "\x00")) > 0 {
			err = writeBlock(f, block, offset)
		}
	}
	truncateErr := f.Truncate(size)
	closeErr := f.Close()
	return cmp.Or(err, truncateErr, closeErr)
}

func writeBlock(f *os.File, block []byte, offset int64) error {
	var disk unix.Statfs_t
	if err := unix.Fstatfs(int(f.Fd()), &disk); err != nil || int64(disk.Bavail)*disk.Frsize < reserve {
		return cmp.Or(err, errors.New("the host's disk is nearly full; it needs room for both versions"))
	}
	_, err := f.WriteAt(block, offset)
	return err
}

// at calls do with a path of an entry, of which only the last part may be a symbolic link.
func (x *extraction) at(name string, do func(path string) error) error {
	if !filepath.IsLocal(name) {
		return errors.New("it is outside the directory")
	}
	dir, err := x.root.Open(path.Dir(name))
	if err != nil {
		return err
	}
	defer dir.Close()
	return do(pathIn(dir, path.Base(name)))
}

func (x *extraction) setAttributes(h *tar.Header) error {
	return x.at(path.Clean(h.Name), func(path string) error {
		err := unix.Lchown(path, h.Uid, h.Gid) // it clears capabilities and the set-ID bits
		if err == nil && h.Typeflag != tar.TypeSymlink {
			err = unix.Chmod(path, uint32(h.Mode&0o7777))
		}
		for key, value := range h.PAXRecords {
			if name, ok := strings.CutPrefix(key, tarstream.AttributePrefix); ok && err == nil {
				err = unix.Lsetxattr(path, name, []byte(value), 0)
			}
		}
		if err != nil {
			return err
		}
		times := []unix.Timespec{{Nsec: unix.UTIME_OMIT}, {Sec: h.ModTime.Unix(), Nsec: int64(h.ModTime.Nanosecond())}}
		return unix.UtimesNanoAt(unix.AT_FDCWD, path, times, unix.AT_SYMLINK_NOFOLLOW)
	})
}
