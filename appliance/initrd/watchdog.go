package main

import (
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// watchdog is the hardware watchdog, armed for the entire boot. A hang before systemd takes over resets the machine,
// and counts as a failed attempt during a trial. Only progress feeds it (a console line or a running program), never a
// timer alone, so a slow network does not reset the machine but a hang does.
type watchdog struct {
	f interface {
		Write([]byte) (int, error)
		Close() error
	}
}

const (
	watchdogSeconds = 180
	programFeeds    = 60 * time.Second
	programLimit    = time.Hour // checking a large file system on a slow disk can take this long
)

// startWatchdog arms the watchdog if there is one. The inventory reports machines without one.
func startWatchdog(con *console, load func(module string) error) *watchdog {
	f, err := openWatchdog("/dev", load)
	if err != nil {
		return nil
	}
	if err := unix.IoctlSetPointerInt(int(f.Fd()), unix.WDIOC_SETTIMEOUT, watchdogSeconds); err != nil {
		con.warn("cannot set the watchdog to %d s: %v", watchdogSeconds, err)
	}
	w := &watchdog{f: f}
	w.feed() // that of a BMC starts only now
	return w
}

// bmcDriver is loaded only for its watchdog, because a slow BMC delays the boot. Otherwise udev loads it later.
const bmcDriver = "ipmi_si"

// openWatchdog opens the chipset's watchdog, or else that of the BMC, which has no number. systemd and the guard make
// the same choice: once the BMC's is registered, the kernel numbers all others from 1.
func openWatchdog(dev string, load func(module string) error) (*os.File, error) {
	f, err := os.OpenFile(dev+"/watchdog0", os.O_WRONLY, 0)
	if !os.IsNotExist(err) {
		return f, err
	}
	for _, module := range []string{bmcDriver, "ipmi_watchdog"} {
		if err := load(module); err != nil {
			return nil, err
		}
	}
	return os.OpenFile(dev+"/watchdog", os.O_WRONLY, 0)
}

// feed gives the boot another watchdogSeconds.
func (w *watchdog) feed() {
	if w != nil {
		_, _ = w.f.Write([]byte{0}) // if this fails, the watchdog resets the machine
	}
}

// leave hands the running watchdog over to systemd. Closing it without the magic character keeps it armed.
func (w *watchdog) leave() {
	if w != nil {
		_ = w.f.Close()
	}
}

// during feeds the watchdog while run executes, for at most an hour.
func (w *watchdog) during(run func() error) error {
	done := make(chan error, 1)
	go func() { done <- run() }()
	tick := time.NewTicker(programFeeds)
	defer tick.Stop()
	for end := time.Now().Add(programLimit); ; {
		select {
		case err := <-done:
			w.feed()
			return err
		case now := <-tick.C:
			if now.Before(end) {
				w.feed()
			}
		}
	}
}
