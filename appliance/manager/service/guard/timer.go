package guard

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

const labWatchdog = "/run/host/watchdog" // a FIFO of a container's supervisor, with a timeout of watchdogSeconds

// timer is an open watchdog device (Documentation/watchdog/watchdog-api.rst).
type timer interface {
	io.WriteCloser
	get(request uint) (int, error)
	set(request uint, value int) error
	info() (identity string, options uint32)
}

// CheckWatchdog returns an error unless the host with the given root directory has a hardware watchdog.
func CheckWatchdog(root string) error {
	_, err := findTimer(root)
	return err
}

// findTimer returns the device that systemd uses. That of a BMC has no number.
func findTimer(root string) (string, error) {
	identity, _ := os.ReadFile(filepath.Join(root, "/sys/class/watchdog/watchdog0/identity")) // optional
	software := strings.Contains(string(identity), "Software")                                // hangs with the kernel
	for _, name := range []string{labWatchdog, "/dev/watchdog0", "/dev/watchdog"} {
		if _, err := os.Stat(filepath.Join(root, name)); err == nil && (name == labWatchdog || !software) {
			return name, nil
		}
	}
	return "", errors.New("it has no hardware watchdog")
}

func openTimer(root string) (timer, error) {
	name, err := findTimer(root)
	if err != nil {
		return nil, err
	}
	f, err := os.OpenFile(filepath.Join(root, name), os.O_WRONLY|unix.O_NONBLOCK, 0)
	switch {
	case err != nil:
		return nil, err
	case name == labWatchdog:
		return labTimer{f}, nil
	}
	return kernelTimer{f}, nil
}

type kernelTimer struct{ *os.File }

func (t kernelTimer) get(request uint) (int, error) {
	value, err := unix.IoctlGetUint32(int(t.Fd()), request)
	return int(value), err
}

func (t kernelTimer) set(request uint, value int) error {
	return unix.IoctlSetPointerInt(int(t.Fd()), request, value)
}

func (t kernelTimer) info() (string, uint32) {
	info, err := unix.IoctlGetWatchdogInfo(int(t.Fd()))
	if err != nil {
		return "", 0
	}
	return unix.ByteSliceToString(info.Identity[:]), info.Options
}

type labTimer struct{ *os.File }

func (labTimer) get(request uint) (int, error) {
	if request == unix.WDIOC_GETTIMEOUT {
		return watchdogSeconds, nil
	}
	return 0, errors.ErrUnsupported
}

func (labTimer) set(uint, int) error    { return errors.ErrUnsupported }
func (labTimer) info() (string, uint32) { return "lab", unix.WDIOF_MAGICCLOSE }
