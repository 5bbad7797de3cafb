package guard

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

const (
	watchdogSeconds = 10
	watchdogDevice  = "/dev/watchdog0"
	labWatchdog     = "/run/host/watchdog" // a FIFO of a container's supervisor, with that timeout
)

// CheckWatchdog returns an error unless the host with the given root directory has a hardware watchdog.
func CheckWatchdog(root string) error {
	if _, err := os.Stat(filepath.Join(root, labWatchdog)); err == nil {
		return nil
	}
	identity, _ := os.ReadFile(filepath.Join(root, "/sys/class/watchdog/watchdog0/identity")) // optional
	if _, err := os.Stat(filepath.Join(root, watchdogDevice)); err != nil ||
		strings.Contains(string(identity), "Software") { // softdog hangs together with the kernel
		return errors.New("it has no hardware watchdog")
	}
	return nil
}

// device is the host's watchdog. It keeps running if the guard crashes.
type device struct {
	root    string
	running bool // this guard or a predecessor has started it
	file    *os.File
	timeout time.Duration
}

func (d *device) open() (err error) {
	if d.file != nil {
		return nil
	}
	d.timeout = watchdogSeconds * time.Second
	if d.file, err = os.OpenFile(filepath.Join(d.root, labWatchdog), os.O_WRONLY|unix.O_NONBLOCK, 0); err == nil {
		return nil
	}
	if d.file, err = os.OpenFile(filepath.Join(d.root, watchdogDevice), os.O_WRONLY, 0); err != nil {
		return err
	}
	// Some devices have a fixed or a minimum timeout, so only the value that is read back counts.
	_ = unix.IoctlSetPointerInt(int(d.file.Fd()), unix.WDIOC_SETTIMEOUT, watchdogSeconds)
	seconds, _ := unix.IoctlGetUint32(int(d.file.Fd()), unix.WDIOC_GETTIMEOUT)
	d.timeout = time.Duration(seconds) * time.Second
	if info, err := unix.IoctlGetWatchdogInfo(int(d.file.Fd())); err != nil || info.Options&unix.WDIOF_MAGICCLOSE == 0 {
		d.timeout = 0
	}
	return nil
}

func (d *device) Feed() (time.Duration, error) {
	err := d.open()
	if err == nil {
		d.running = true
		_, err = d.file.Write([]byte{0})
	}
	if err == nil && d.timeout == 0 {
		err = errors.New("its timeout is unknown, or it would stop when the guard crashes")
	}
	if err != nil {
		return 0, fmt.Errorf("cannot use the watchdog: %w", err)
	}
	return d.timeout, nil
}

func (d *device) Stop() error {
	if !d.running {
		return nil
	}
	err := d.open()
	if err == nil {
		_, err = d.file.WriteString("V") // the magic close of Linux's watchdog API
		err = errors.Join(err, d.file.Close())
	}
	if d.file, d.running = nil, false; err != nil {
		return fmt.Errorf("cannot stop the watchdog: %w", err)
	}
	return nil
}
