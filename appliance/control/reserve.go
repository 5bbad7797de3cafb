package control

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"sync"

	"golang.org/x/sys/unix"

	"roost/appliance/linux"
)

// diskReserve keeps the store writable on a disk that it shares with releases, container images and pods. An empty
// file reserves space. If the disk fills up, etcd exits, and the file is removed at the next start. Until enough space
// is free again, pushes are refused and the host reports the reason.
type diskReserve struct {
	path     string
	size     int64                                    // size of the file in bytes
	headroom int64                                    // free bytes, in addition to the reserve, that end a shortage
	space    func(dir string) (free int64, err error) // returns the free space of dir's file system
	log      *slog.Logger

	mu       sync.Mutex // guards shortage
	shortage error      // why pushes are refused; nil if there is enough space
}

const (
	maxReserve = 256 << 20
	minReserve = 80 << 20 // etcd allocates its WAL in segments of 64 MiB
)

// newDiskReserve sizes the reserve at 1/32 of the file system, between minReserve and maxReserve.
func newDiskReserve(dir string, log *slog.Logger) *diskReserve {
	r := &diskReserve{path: filepath.Join(dir, "reserve"), size: maxReserve, space: freeSpace, log: log}
	var s unix.Statfs_t
	if err := unix.Statfs(dir, &s); err == nil {
		r.size = min(max(int64(s.Blocks)*s.Bsize/32, minReserve), maxReserve)
	}
	r.headroom = 3 * r.size
	return r
}

func freeSpace(dir string) (int64, error) {
	var s unix.Statfs_t
	if err := unix.Statfs(dir, &s); err != nil {
		return 0, fmt.Errorf("cannot determine the free space of %s: %w", dir, err)
	}
	return int64(s.Bavail) * s.Bsize, nil
}

// releaseIfFull frees the reserve before the store starts on a full disk, on which etcd would exit again.
func (r *diskReserve) releaseIfFull() error {
	free, err := r.space(filepath.Dir(r.path))
	if errors.Is(err, fs.ErrNotExist) {
		return nil // the store reports the loss more precisely
	}
	if err != nil || free >= minReserve {
		return err
	}
	switch err := os.Remove(r.path); {
	case err == nil:
		r.log.Warn("the disk is full; releasing the space reserved for the store", "bytes", r.size)
	case !errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("cannot release the disk space reserved for the store: %w", err)
	}
	return nil
}

// check allocates the reserve if there is enough space, and returns an error during a shortage.
func (r *diskReserve) check() error {
	free, err := r.space(filepath.Dir(r.path))
	if err != nil {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	allocated := linux.Exists(r.path)
	if !allocated && free >= r.size+r.headroom {
		if err := r.allocate(); err != nil {
			return err
		}
		allocated = true
		free -= r.size
	}
	switch {
	case allocated && free >= r.headroom:
		r.shortage = nil
	case r.shortage != nil || !allocated || free < minReserve:
		r.shortage = fmt.Errorf(
			"the controller's disk is low on space: %d MiB are free, and no release can be pushed until it is %d MiB; "+
				"remove what fills /var",
			free>>20,
			r.required(allocated)>>20,
		)
	}
	return r.shortage
}

func (r *diskReserve) required(allocated bool) int64 {
	if allocated {
		return r.headroom
	}
	return r.headroom + r.size
}

// allocate creates the reserve file atomically.
func (r *diskReserve) allocate() error {
	f, err := os.OpenFile(r.path+".new", os.O_CREATE|os.O_WRONLY|os.O_TRUNC, 0o600)
	if err != nil {
		return fmt.Errorf("cannot reserve disk space for the store: %w", err)
	}
	err = unix.Fallocate(int(f.Fd()), 0, 0, r.size)
	if err = errors.Join(err, f.Close()); err == nil {
		err = os.Rename(r.path+".new", r.path)
	}
	if err != nil {
		err = fmt.Errorf("cannot reserve disk space for the store: %w", err)
		return errors.Join(err, os.Remove(r.path+".new"))
	}
	return nil
}

// err returns the reason why pushes are refused, or nil.
func (r *diskReserve) err() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.shortage
}
