package linux

import (
	"context"
	"fmt"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"roost/images/sleep"
)

// flushTime is how long before its deadline a power-off begins to flush the state partition.
const flushTime = 5 * time.Second

// SetPowerOffDeadline starts a unit that calls [Machine.PowerOffAfter]. A repeated call keeps the first deadline.
func (m Machine) SetPowerOffDeadline(ctx context.Context, limit time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, flushTime)
	defer cancel()
	return startTarget(ctx, fmt.Sprintf("roost-poweroff@%.0fs.service", limit.Seconds()))
}

// PowerOffAfter cuts the power after limit, unless ctx ends first.
//
// While Ceph is unreachable, nothing aborts the writes of the kernel's RBD client, not even a forced unmap. All of
// systemd's timeout actions then wait in sync(2) or umount(2), and it disables the watchdog for a power-off.
func (m Machine) PowerOffAfter(ctx context.Context, limit time.Duration) error {
	flush := func() {
		m.Console("roost: the shutdown is blocked; powering off")
		if state, err := os.Open(m.path("var")); err == nil {
			_ = unix.Syncfs(int(state.Fd())) // the power is cut regardless
			state.Close()
		}
	}
	return cutAfter(ctx, limit, flush, func() error { return unix.Reboot(unix.LINUX_REBOOT_CMD_POWER_OFF) })
}

func cutAfter(ctx context.Context, limit time.Duration, flush func(), cut func() error) error {
	defer time.AfterFunc(limit-flushTime, flush).Stop() // a dead disk blocks it
	if !sleep.For(ctx, limit) {
		return ctx.Err()
	}
	return cut()
}
