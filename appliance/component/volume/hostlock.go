package volume

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"os"

	"golang.org/x/sys/unix"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// hostLock separates the repair of a volume from the other processes of this host, which would share its device and
// so its lock in Ceph. Each volume has two bytes in one file. Closing the file releases both.
type hostLock struct {
	*os.File
	offset int64
}

const (
	stageByte  = iota // shared while the volume is staged, exclusive during a repair
	deviceByte        // exclusive while the volume's device is that of a repair
)

func (d *Driver) openLock(i image) (hostLock, error) {
	_ = os.MkdirAll(d.Health.Path(""), 0o755) // otherwise the next call fails
	f, err := os.OpenFile(d.Health.Path("lock"), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return hostLock{}, fmt.Errorf("cannot lock volume %s: %w", i, err)
	}
	return hostLock{f, 2 * int64(crc32.ChecksumIEEE([]byte(i.String())))}, nil
}

// share fails with EAGAIN during a repair.
func (l hostLock) share(index int64) error {
	return unix.FcntlFlock(l.Fd(), unix.F_OFD_SETLK, &unix.Flock_t{Type: unix.F_RDLCK, Start: l.offset + index, Len: 1})
}

// own waits for all other holders.
func (l hostLock) own(index int64) error {
	return unix.FcntlFlock(l.Fd(), unix.F_OFD_SETLKW,
		&unix.Flock_t{Type: unix.F_WRLCK, Start: l.offset + index, Len: 1})
}

// excludeRepair keeps a repair from starting until the lock is closed.
func (d *Driver) excludeRepair(i image) (hostLock, error) {
	lock, err := d.openLock(i)
	if err == nil && errors.Is(lock.share(stageByte), unix.EAGAIN) {
		lock.Close()
		err = status.Errorf(codes.Unavailable, "volume %s is being repaired; see roost volume history", i)
	}
	return lock, err
}

// detach detaches a volume from this host, unless its device is that of a repair.
func (d *Driver) detach(ctx context.Context, i image) error {
	lock, err := d.openLock(i)
	if err != nil {
		return err
	}
	defer lock.Close()
	if errors.Is(lock.share(deviceByte), unix.EAGAIN) {
		return nil
	}
	device, err := d.Cluster.device(ctx, i)
	if err != nil || device == "" {
		return err
	}
	return d.Cluster.detach(ctx, mapped{i, device}, false)
}
