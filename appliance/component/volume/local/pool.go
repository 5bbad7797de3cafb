// Package local stores the local volumes of a host: one preallocated file for each, on the state partition.
//
// The daemon creates, grows and deletes the files of a [Pool]. The CSI driver in package volume attaches them to loop
// devices. The two processes exclude each other with a lock on the directory.
//
// Promises: a volume has all its blocks before it has its size, so it can be filled even if the partition is full;
// volumes never take the space that images and the platform need; every call is idempotent, also after a power cut; a
// volume that was ever used is neither formatted again nor removed by [Pool.Discard].
//
// Rejected: directories with project quotas (existing state partitions have no quota feature, and a quota reserves
// nothing); LVM (the disk has no free partition); local-path-provisioner (it enforces no size, and needs images).
package local

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"golang.org/x/sys/unix"

	"roost/images/durable"
)

const (
	// Dir is the directory of a host's pool, relative to its root.
	Dir = "var/lib/roost/volumes"
	// Driver is the name of the CSI driver in Kubernetes.
	Driver = "local.roost.local"
	// TopologyKey is the node label that pins a volume. It holds the host's ID, which a reinstallation changes.
	TopologyKey = "roost/host"
)

// ErrNoSpace means that the host cannot provide the requested size.
var ErrNoSpace = errors.New("the host has too little free space")

// unusedSuffix ends the file name of a volume until its first use.
const unusedSuffix = ".unused"

var validName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9_-]{0,199}$`)

// Pool is a directory of volumes. It need not exist.
type Pool struct {
	Dir   string
	Limit int64 // bytes of all volumes together; 0: only the free space limits them
}

// Volume is a volume in a pool.
type Volume struct {
	Path string
	Size int64 // bytes
	Used bool  // the volume was given to a pod, so it may have data
	// Holes is the number of bytes without blocks. A loop device frees those that its user discards or zeroes.
	Holes int64
}

// Find returns a volume, or an error that wraps [fs.ErrNotExist].
func (p Pool) Find(name string) (Volume, error) {
	for _, suffix := range []string{unusedSuffix, ""} { // in the order of the rename
		path := filepath.Join(p.Dir, name+suffix)
		s := unix.Stat_t{}
		if !validName.MatchString(name) {
			break
		}
		if err := unix.Stat(path, &s); err == nil {
			return Volume{Path: path, Size: s.Size, Used: suffix == "", Holes: max(0, s.Size-s.Blocks*512)}, nil
		} else if !errors.Is(err, fs.ErrNotExist) {
			return Volume{}, fmt.Errorf("cannot read volume %s: %w", name, err)
		}
	}
	return Volume{}, fmt.Errorf("cannot find volume %s on this host: %w", name, fs.ErrNotExist)
}

// List returns all volumes by name.
func (p Pool) List() (map[string]Volume, error) {
	entries, err := os.ReadDir(p.Dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("cannot list local volumes: %w", err)
	}
	all := map[string]Volume{}
	for _, entry := range entries {
		name := strings.TrimSuffix(entry.Name(), unusedSuffix)
		if v, err := p.Find(name); err == nil {
			all[name] = v
		} else if !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
	}
	return all, nil
}

// Available returns the bytes that new or larger volumes may take.
func (p Pool) Available() (int64, error) {
	all, err := p.List()
	if err != nil {
		return 0, err
	}
	s := unix.Statfs_t{}
	if err = unix.Statfs(p.Dir, &s); errors.Is(err, fs.ErrNotExist) {
		err = unix.Statfs(filepath.Dir(p.Dir), &s)
	}
	if err != nil {
		return 0, fmt.Errorf("cannot read the free space for local volumes: %w", err)
	}
	room := headroom(int64(s.Blocks-s.Bfree)*s.Frsize, int64(s.Bavail)*s.Frsize)
	left := p.Limit
	for _, v := range all {
		room -= v.Holes
		left -= v.Size
	}
	if p.Limit > 0 {
		room = min(room, left)
	}
	return max(0, room), nil
}

// Volumes may fill a file system to maxPercent, as df computes it, and must leave minFree bytes. The kubelet deletes
// images from 80 % down to 75 %, and evicts pods at 94 % or 1 GiB.
const (
	maxPercent = 70
	minFree    = 2 << 30
)

func headroom(used, free int64) int64 { return free - max((used+free)/100*(100-maxPercent), minFree) }

// Create creates a volume of size bytes. For an existing one it is [Pool.Grow].
func (p Pool) Create(name string, size int64) error {
	if !validName.MatchString(name) || size <= 0 {
		return fmt.Errorf("cannot create volume %q of %d bytes: invalid name or size", name, size)
	}
	if _, err := durable.Disk(p.Dir, 0o600); err != nil {
		return fmt.Errorf("cannot create volume %s: %w", name, err)
	}
	return p.change(name, func(v Volume) error {
		if v.Path != "" {
			return p.allocate(v, size)
		}
		v.Path = filepath.Join(p.Dir, name+unusedSuffix)
		err := p.allocate(v, size)
		if err != nil {
			_ = os.Remove(v.Path) // if it stays, it is empty and unused
		}
		return err
	})
}

// Grow gives a volume at least size bytes, and fills its holes.
func (p Pool) Grow(name string, size int64) error {
	return p.change(name, func(v Volume) error {
		if v.Path == "" {
			return fmt.Errorf("cannot grow volume %s: %w", name, fs.ErrNotExist)
		}
		return p.allocate(v, size)
	})
}

func (p Pool) allocate(v Volume, size int64) error {
	size = max(size, v.Size)
	if size > v.Size {
		available, err := p.Available()
		if err != nil {
			return err
		}
		if size-v.Size > available {
			return fmt.Errorf("%w: %d MiB are needed, and %d MiB are left for local volumes", ErrNoSpace,
				(size-v.Size)>>20, available>>20)
		}
	}
	f, err := os.OpenFile(v.Path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return fmt.Errorf("cannot allocate a volume: %w", err)
	}
	defer f.Close()
	if err := unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_KEEP_SIZE, 0, size); err != nil {
		// The truncation frees the blocks beyond the end.
		return errors.Join(fmt.Errorf("cannot allocate %s: %w", v.Path, err), f.Truncate(v.Size))
	}
	return errors.Join(f.Truncate(size), f.Sync())
}

// Use returns a volume for a pod. Before its first use it calls format, again if an earlier call was interrupted.
func (p Pool) Use(name string, format func(Volume) error) (Volume, error) {
	if v, err := p.Find(name); err != nil || v.Used {
		return v, err
	}
	err := p.change(name, func(v Volume) error {
		if v.Path == "" || v.Used {
			return nil
		}
		if err := format(v); err != nil {
			return err
		}
		return os.Rename(v.Path, filepath.Join(p.Dir, name))
	})
	if err != nil {
		return Volume{}, err
	}
	return p.Find(name)
}

// Delete removes a volume with its data, if it exists. Its space is freed when no loop device has it any more.
func (p Pool) Delete(name string) error { return p.remove(name, true) }

// Discard removes a volume unless it was ever used.
func (p Pool) Discard(name string) error { return p.remove(name, false) }

func (p Pool) remove(name string, evenIfUsed bool) error {
	err := p.change(name, func(v Volume) error {
		if v.Path == "" || v.Used && !evenIfUsed {
			return nil
		}
		return os.Remove(v.Path)
	})
	if errors.Is(err, fs.ErrNotExist) { // the pool has no directory yet
		return nil
	}
	return err
}

// change calls do with the pool locked, and syncs the directory. A missing volume has no path.
func (p Pool) change(name string, do func(Volume) error) error {
	dir, err := os.Open(p.Dir)
	if err != nil {
		return fmt.Errorf("cannot change volume %s: %w", name, err)
	}
	defer dir.Close()
	if err := unix.Flock(int(dir.Fd()), unix.LOCK_EX); err != nil {
		return fmt.Errorf("cannot lock the local volumes: %w", err)
	}
	v, err := p.Find(name)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return errors.Join(do(v), dir.Sync())
}
