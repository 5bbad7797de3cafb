package lab

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"
)

// A container's watchdog is a FIFO that its supervisor reads.
const (
	guestWatchdog   = "run/host/watchdog"
	watchdogTimeout = 10 * time.Second
	watchdogStop    = 'V' // the magic close character of Linux watchdogs
)

func (m *Machine) watchdogPath() string { return filepath.Join(m.dir, "watchdog") }

// openWatchdog creates the FIFO of one boot. It is also open for writing, so that a writer's close is no EOF.
func (m *Machine) openWatchdog() (*os.File, error) {
	if err := errors.Join(os.RemoveAll(m.watchdogPath()), unix.Mkfifo(m.watchdogPath(), 0o600)); err != nil {
		return nil, fmt.Errorf("cannot create the watchdog: %v", err)
	}
	return os.OpenFile(m.watchdogPath(), os.O_RDWR, 0)
}

func (g *guest) mountWatchdog() error {
	target := g.in(guestWatchdog)
	if err := errors.Join(os.MkdirAll(filepath.Dir(target), 0o755), os.WriteFile(target, nil, 0o600)); err != nil {
		return fmt.Errorf("cannot mount the watchdog: %v", err)
	}
	return g.mountAll([]mount{{source: g.watchdogPath(), target: guestWatchdog, flags: unix.MS_BIND}})
}

type deadlineReader interface {
	io.Reader
	SetReadDeadline(time.Time) error
}

// watchdogExpires reads a watchdog until it expires or is closed, and reports whether it expired.
func watchdogExpires(fifo deadlineReader) bool {
	for b := make([]byte, 256); ; {
		n, err := fifo.Read(b)
		if err != nil {
			return errors.Is(err, os.ErrDeadlineExceeded)
		}
		var deadline time.Time
		if b[n-1] != watchdogStop {
			deadline = time.Now().Add(watchdogTimeout)
		}
		_ = fifo.SetReadDeadline(deadline) // if it is closed, the next read fails too
	}
}
