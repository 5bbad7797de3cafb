package boot

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// Partition is the EFI system partition of the running host. It is mounted only while in use, and checked before each
// mount: an interrupted rename can leave two names sharing a cluster chain, which must be repaired before either is
// removed.
type Partition struct {
	Device string // partition device, for example /dev/vda1
	Dir    string // mount point
	Log    *slog.Logger

	mu sync.Mutex // one use at a time: a mounted file system must not be checked
}

// Use mounts the partition, calls f, and unmounts, which flushes what f wrote.
func (p *Partition) Use(ctx context.Context, f func(ESP) error) (err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if err := p.unmount(); err != nil { // an earlier use may have failed to
		return err
	}
	if err := p.check(ctx); err != nil {
		return err
	}
	if err := os.MkdirAll(p.Dir, 0o700); err != nil {
		return fmt.Errorf("cannot mount the EFI system partition: %w", err)
	}
	const flags = unix.MS_NOSUID | unix.MS_NODEV | unix.MS_NOEXEC | unix.MS_DIRSYNC
	if err := unix.Mount(p.Device, p.Dir, "vfat", flags, "umask=0077"); err != nil {
		return fmt.Errorf("cannot mount the EFI system partition %s: %w", p.Device, err)
	}
	defer func() { err = errors.Join(err, p.unmount()) }()
	volume, err := OpenVolume(p.Dir)
	if err != nil {
		return err
	}
	return f(ESP{Volume: volume})
}

// unmount unmounts the partition if it is mounted. It waits while it is busy: a child process that another goroutine
// has forked holds our closed files until it executes its program, and the kernel has no event for that.
func (p *Partition) unmount() error {
	for deadline := time.Now().Add(10 * time.Second); ; time.Sleep(20 * time.Millisecond) {
		switch err := unix.Unmount(p.Dir, 0); {
		case err == nil, errors.Is(err, unix.EINVAL), errors.Is(err, unix.ENOENT):
			return nil
		case !errors.Is(err, unix.EBUSY) || time.Now().After(deadline):
			return fmt.Errorf("cannot unmount the EFI system partition at %s: %w", p.Dir, err)
		}
	}
}

// Raw calls f with the device, which is not mounted meanwhile.
func (p *Partition) Raw(f func(*os.File) error) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if err := p.unmount(); err != nil {
		return err
	}
	device, err := os.OpenFile(p.Device, os.O_WRONLY|os.O_EXCL, 0)
	if err != nil {
		return fmt.Errorf("cannot open the EFI system partition: %w", err)
	}
	return errors.Join(f(device), device.Close())
}

// ErrUnformatted means that a partition has no FAT boot sector, like the second one after an installation.
var ErrUnformatted = errors.New("it has no file system")

// probe returns ErrUnformatted, for which fsck.vfat has the same exit status as for a repair.
func (p *Partition) probe() error {
	f, err := os.Open(p.Device)
	if err != nil {
		return err
	}
	defer f.Close()
	signature := make([]byte, 2)
	if _, err := f.ReadAt(signature, 510); err != nil || string(signature) == "\x55\xaa" {
		return err
	}
	return ErrUnformatted
}

// check repairs the file system as fsck does at boot. Exit status 1 means that it did.
func (p *Partition) check(ctx context.Context) error {
	if err := p.probe(); err != nil {
		return fmt.Errorf("cannot check the EFI system partition %s: %w", p.Device, err)
	}
	out, err := exec.CommandContext(ctx, "fsck.vfat", "-a", p.Device).CombinedOutput()
	var exit *exec.ExitError
	switch {
	case err == nil:
		return nil
	case errors.Is(err, exec.ErrNotFound):
		p.Log.Warn("using the EFI system partition without a check", "error", err)
		return nil
	case errors.As(err, &exit) && exit.ExitCode() == 1:
		p.Log.Warn("EFI system partition was repaired", "output", strings.TrimSpace(string(out)))
		return nil
	}
	return fmt.Errorf("cannot check the EFI system partition %s: %w: %s", p.Device, err, strings.TrimSpace(string(out)))
}
