package local

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"roost/appliance/api"
	"roost/appliance/linux/sparse"
	"roost/images/durable"
)

const (
	diskName       = "disk"      // frozen: backups contain it
	restoredSuffix = ".restored" // ends the name of a complete file that is about to become a volume
)

var (
	errResized = errors.New("it has just been enlarged; the next backup saves it")
	errInUse   = errors.New("its volume is in use; stop its pods first, or restore under another name")
)

// Backups reads and writes entire volumes of a pool, for backups of data.
type Backups struct {
	Pool Pool
	// Freeze freezes the mounted file system of a loop device. thaw fails if the freeze has ended early.
	Freeze func(ctx context.Context, device string) (thaw func() error, err error)
}

// Size returns the size of a volume, or 0 if it was never used.
func (b Backups) Size(_ context.Context, name string) (int64, error) {
	v, err := b.Pool.Find(name)
	if !v.Used {
		return 0, err
	}
	return v.Size, nil
}

// Discard removes a volume that no claim has got.
func (b Backups) Discard(_ context.Context, name string) error { return b.Pool.Delete(name) }

// Read sends a volume as it was at one instant during the call.
func (b Backups) Read(ctx context.Context, name string, to *sparse.Writer) error {
	v, err := b.Pool.Find(name)
	if err != nil {
		return err
	}
	file, err := os.OpenFile(v.Path, os.O_RDONLY|unix.O_DIRECT, 0) // the loop device bypasses the cache, too
	if err != nil {
		return err
	}
	defer file.Close()
	before, err := file.Stat()
	if err != nil {
		return err
	}
	consistency := api.ConsistencyStopped
	device := openLoop(v.Path)
	if device != nil {
		defer device.Close() // until then, a pod that starts again gets the same device
		consistency, err = b.readLive(ctx, device, &mirror{volume: file, size: before.Size(), to: to})
	} else {
		err = to.File(ctx, diskName, file, before.Size())
	}
	if err != nil {
		return err
	}
	switch after, err := file.Stat(); {
	case err != nil:
		return err
	case after.Size() != before.Size():
		return errResized
	case device == nil && !after.ModTime().Equal(before.ModTime()):
		return sparse.ErrStarted
	}
	return to.End(sparse.Trailer{Consistency: consistency})
}

func (b Backups) readLive(ctx context.Context, device *os.File, m *mirror) (consistency string, err error) {
	var stat unix.Stat_t
	if err := unix.Fstat(int(device.Fd()), &stat); err != nil {
		return "", err
	}
	m.staging, err = b.Pool.tempFile()
	if err != nil {
		return "", err
	}
	defer m.staging.Close()
	t, err := track(stat.Rdev)
	if err != nil {
		return "", err
	}
	defer t.close()
	m.take = t.take
	m.checkRoom = func() error { return sparse.CheckRoom(b.Pool.Dir, segmentSize) }
	if _, err := os.Stat("/sys/fs/ext4/" + filepath.Base(device.Name())); err == nil {
		m.freeze = func(ctx context.Context) (func() error, error) { return b.Freeze(ctx, device.Name()) }
	}
	return m.run(ctx)
}

// Write creates or replaces a volume with at least size bytes. Nothing changes unless the stream is complete.
func (b Backups) Write(ctx context.Context, name string, size int64, from io.Reader) error {
	if !validName.MatchString(name) {
		return fmt.Errorf("cannot restore volume %.100q: invalid name", name)
	}
	if _, err := durable.Disk(b.Pool.Dir, 0o600); err != nil {
		return err
	}
	file, err := b.Pool.tempFile()
	if err != nil {
		return err
	}
	defer file.Close()
	err = sparse.ReadOne(from, func(saved int64) (io.WriterAt, error) {
		return file, b.Pool.change(name, func(v Volume) error { return b.Pool.reserve(file, v, max(size, saved)) })
	})
	if err != nil {
		return err
	}
	if err := cmp.Or(file.Sync(), ctx.Err()); err != nil {
		return err
	}
	return b.Pool.change(name, func(v Volume) error { return b.Pool.replace(name, v, file) })
}

// tempFile returns a file without a name, whose space is freed even after a power cut.
func (p Pool) tempFile() (*os.File, error) {
	return os.OpenFile(p.Dir, os.O_RDWR|unix.O_TMPFILE, 0o600)
}

// reserve allocates the file that is to replace a volume, which may be missing.
func (p Pool) reserve(file *os.File, v Volume, size int64) error {
	available, err := p.Available()
	size = max(size, v.Size)
	if err == nil && size-v.Size > available {
		err = fmt.Errorf("%w: %d MiB are needed, and %d MiB are left for local volumes", ErrNoSpace,
			(size-v.Size)>>20, available>>20)
	}
	if err := cmp.Or(checkUnused(v), err, sparse.CheckRoom(p.Dir, size)); err != nil {
		return err
	}
	return unix.Fallocate(int(file.Fd()), 0, 0, size)
}

func (p Pool) replace(name string, v Volume, file *os.File) error {
	path := filepath.Join(p.Dir, name)
	if err := checkUnused(v); err != nil {
		return err
	}
	_ = os.Remove(path + restoredSuffix) // a power cut may have left it
	err := unix.Linkat(unix.AT_FDCWD, "/proc/self/fd/"+strconv.Itoa(int(file.Fd())), unix.AT_FDCWD, path+restoredSuffix,
		unix.AT_SYMLINK_FOLLOW)
	if err != nil {
		return fmt.Errorf("cannot restore volume %s: %w", name, err)
	}
	if err := os.Remove(path + unusedSuffix); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return os.Rename(path+restoredSuffix, path)
}

// Hold keeps all volumes from being replaced, until the file is closed. The driver holds it while it attaches one.
func (p Pool) Hold() (*os.File, error) {
	dir, err := os.Open(p.Dir)
	if err == nil {
		if err = unix.Flock(int(dir.Fd()), unix.LOCK_SH); err != nil {
			dir.Close()
		}
	}
	return dir, err
}

func checkUnused(v Volume) error {
	if device := openLoop(v.Path); device != nil {
		device.Close()
		return errInUse
	}
	return nil
}

// openLoop opens the loop device of a file, which keeps it attached. It returns nil if there is none. The path that the
// kernel shows is that of the driver's mount namespace, so the inode decides.
func openLoop(path string) *os.File {
	var file unix.Stat_t
	if unix.Stat(path, &file) != nil {
		return nil
	}
	loops, _ := filepath.Glob("/sys/block/loop*") // the pattern is valid
	for _, loop := range loops {
		backing, _ := os.ReadFile(loop + "/loop/backing_file") // missing for a free device
		if filepath.Base(strings.TrimSpace(string(backing))) != filepath.Base(path) {
			continue
		}
		device, err := os.Open("/dev/" + filepath.Base(loop))
		if err != nil {
			continue
		}
		if info, err := unix.IoctlLoopGetStatus64(int(device.Fd())); err == nil && info.Device == file.Dev &&
			info.Inode == file.Ino {
			return device
		}
		device.Close()
	}
	return nil
}
