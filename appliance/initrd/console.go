package main

import (
	"fmt"
	"os"
	"time"
)

// console prints messages for an operator at the screen or serial line. It writes to /dev/kmsg if available, so the
// kernel timestamps the lines, copies them to every console, and keeps them for the journal and pstore.
type console struct {
	kmsg     *os.File
	out      *os.File
	last     time.Time
	watchdog *watchdog // fed by every line
}

func openConsole() *console { return &console{out: os.Stdout, last: time.Now()} }

// reopen switches to /dev/kmsg once devtmpfs is mounted.
func (c *console) reopen() {
	f, err := os.OpenFile("/dev/kmsg", os.O_WRONLY, 0)
	if err == nil {
		c.kmsg = f
	}
}

func (c *console) print(priority int, format string, a ...any) {
	c.watchdog.feed()
	line := fmt.Sprintf(format, a...)
	if c.kmsg != nil {
		if _, err := fmt.Fprintf(c.kmsg, "<%d>roost: %s\n", priority, line); err == nil {
			return
		}
	}
	fmt.Fprintf(c.out, "roost: %s\n", line)
}

// step announces a boot step. Priority 4 (warning) is shown at the usual console log level of 7 and with "quiet".
func (c *console) step(format string, a ...any) { c.print(4, format, a...) }

// warn reports a non-fatal error.
func (c *console) warn(format string, a ...any) { c.print(4, "warning: "+format, a...) }

// failure prints the last line of a failed boot.
func (c *console) failure(line string) { c.print(0, "BOOT FAILED: %s", line) }

// progress prints at most once every two seconds.
func (c *console) progress(format string, a ...any) {
	if now := time.Now(); now.Sub(c.last) >= 2*time.Second {
		c.last = now
		c.step(format, a...)
	}
}
