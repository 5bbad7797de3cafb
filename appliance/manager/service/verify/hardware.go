package verify

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"roost/appliance/linux"
	"roost/appliance/manager/service/guard"
)

// createVM creates an empty VM. The device alone does not show that the firmware allows virtualization.
func createVM(root string) error {
	const kvmCreateVM = 0xae01 // linux/kvm.h
	f, err := os.OpenFile(filepath.Join(root, "dev/kvm"), os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	for {
		vm, err := unix.IoctlRetInt(int(f.Fd()), kvmCreateVM)
		if err == nil {
			return unix.Close(vm)
		}
		if !errors.Is(err, unix.EINTR) {
			return fmt.Errorf("cannot create a VM: %w", err)
		}
	}
}

func findWatchdog(root string) (outcome, error) {
	driver, _ := os.ReadFile(filepath.Join(root, "sys/class/watchdog/watchdog0/identity")) // a BMC's has none
	return outcome{Text: strings.TrimSpace(string(driver))}, guard.CheckWatchdog(root)
}

// measureFsync returns the 99th percentile of synchronous appends to the system disk, in milliseconds. Their size is
// that of the fio job in etcd's documentation.
func measureFsync(ctx context.Context, root string) (outcome, error) {
	f, err := os.CreateTemp(filepath.Join(root, linux.StateDir), "fsync")
	if err != nil {
		return outcome{}, err
	}
	defer f.Close()
	if err := os.Remove(f.Name()); err != nil {
		return outcome{}, err
	}
	var times []time.Duration
	block := make([]byte, 2300)
	for start := time.Now(); len(times) < 500 && time.Since(start) < 5*time.Second; {
		began := time.Now()
		_, err := f.Write(block)
		if err := errors.Join(err, unix.Fdatasync(int(f.Fd())), ctx.Err()); err != nil {
			return outcome{}, fmt.Errorf("cannot write to the system disk: %w", err)
		}
		times = append(times, time.Since(began))
	}
	slices.Sort(times)
	return outcome{Value: times[len(times)*99/100].Seconds() * 1e3}, nil
}

const volumeSize = 8 << 20

// testVolume writes an RBD image, reads it back and removes it. It returns the seconds that all this takes.
func (a *Agent) testVolume(ctx context.Context, pool string) (outcome, error) {
	image := pool + "/roost-verify-" + a.Host
	rbd := func(ctx context.Context, input []byte, args ...string) ([]byte, error) {
		return a.Machine.Run(ctx, input, "rbd", append(args, "--no-progress")...)
	}
	_, _ = rbd(ctx, nil, "remove", image) // it exists only after an interruption
	written := make([]byte, volumeSize)
	rand.Read(written) // never fails
	start := time.Now()
	if _, err := rbd(ctx, written, "import", "-", image); err != nil {
		return outcome{}, err
	}
	read, err := rbd(ctx, nil, "export", image, "-")
	if err == nil && !bytes.Equal(read, written) {
		err = errors.New("the volume returned other data than was written")
	}
	_, failed := rbd(ctx, nil, "remove", image)
	return outcome{Value: time.Since(start).Seconds()}, errors.Join(err, failed)
}
