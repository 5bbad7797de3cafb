package volume

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"roost/appliance/component/volume/freeze"
)

// From linux/fs.h.
const fiFreeze, fiThaw = 0xc0045877, 0xc0045878

// openFileSystem opens the mounted file system of a volume. That keeps it mounted, which a thaw needs.
func (c *Cluster) openFileSystem(ctx context.Context, id string) (*os.File, error) {
	i, _ := parseID(id) // no device has an invalid one
	device := id
	err := error(nil)
	if !strings.HasPrefix(id, "/dev/loop") { // that of a local volume
		device, err = c.device(ctx, i)
	}
	if device == "" {
		return nil, cmp.Or(err, errors.New("it is not attached to this host"))
	}
	number, err := deviceNumber(device)
	if err != nil {
		return nil, err
	}
	list, err := mounts()
	n := slices.IndexFunc(list, func(m mount) bool { return m.device == number })
	if n < 0 {
		return nil, cmp.Or(err, errors.New("it has no mounted file system"))
	}
	dir, err := os.Open(list[n].point)
	if err != nil {
		return nil, err
	}
	if stat := (unix.Stat_t{}); unix.Fstat(int(dir.Fd()), &stat) != nil || stat.Dev != number {
		dir.Close()
		return nil, errors.New("it has just been unmounted") // the directory is the host's own
	}
	return dir, nil
}

// Freeze freezes the file system of a volume, calls ready, and thaws it when ctx ends or after [freeze.Limit].
func (c *Cluster) Freeze(ctx context.Context, id string, ready func() error) error {
	dir, err := c.openFileSystem(ctx, id)
	if err != nil {
		return fmt.Errorf("cannot freeze volume %s: %w", id, err)
	}
	defer dir.Close()
	_ = unix.Syncfs(int(dir.Fd())) // it only shortens the freeze
	if ctx.Err() != nil {
		return ctx.Err()
	}
	ctx, cancel := context.WithTimeout(ctx, freeze.Limit)
	defer cancel()
	if err := unix.IoctlSetInt(int(dir.Fd()), fiFreeze, 0); err != nil {
		return fmt.Errorf("cannot freeze volume %s: %w", id, err)
	}
	if err = ready(); err == nil {
		<-ctx.Done()
	}
	if ctx.Err() == context.DeadlineExceeded {
		err = fmt.Errorf("volume %s was frozen for %v, and no snapshot was reported", id, freeze.Limit)
	}
	return errors.Join(err, unix.IoctlSetInt(int(dir.Fd()), fiThaw, 0))
}

// Thaw thaws the file system of a volume, if it is frozen.
func (c *Cluster) Thaw(ctx context.Context, id string) error {
	dir, err := c.openFileSystem(ctx, id)
	if err == nil {
		defer dir.Close()
		err = unix.IoctlSetInt(int(dir.Fd()), fiThaw, 0)
	}
	if err != nil && !errors.Is(err, unix.EINVAL) {
		return fmt.Errorf("cannot thaw volume %s: %w", id, err)
	}
	return nil
}
