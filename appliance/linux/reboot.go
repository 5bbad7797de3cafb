package linux

import (
	"context"
	"errors"
	"fmt"
	"syscall"
	"time"

	godbus "github.com/godbus/dbus/v5"
	"golang.org/x/sys/unix"

	"roost/images/sleep"
)

const (
	rebootTimeout = 30 * time.Second // timeout for each reboot method before the next, more forceful one
	// delayLimit is logind's limit for delay inhibitors (InhibitDelayMaxSec, 3 min 15 s in the image) plus a margin.
	// If logind has not started the shutdown by then, it never will.
	delayLimit = 3*time.Minute + 45*time.Second
)

// Reboot restarts the machine gracefully. It asks logind first, which notifies the holders of delay inhibitors and
// waits for them up to its limit. The kubelet is one of them, so pods terminate while storage and network are still
// available. Then systemd stops the units in order, closes the journal and unmounts /var.
//
// Reboot returns when systemd has accepted the job, or when ctx is canceled, usually because the reboot itself stops
// the daemon. No hung process can block it indefinitely. If logind rejects the request or does not act in time,
// systemd is asked directly, and the image sets a timeout on reboot.target after which systemd forces the reboot. If
// systemd rejects the job, it is signaled to skip its units. If that has no effect, Reboot syncs and calls reboot(2).
//
// It is safe to call again, also during a reboot that another process requested.
func (m Machine) Reboot(ctx context.Context) error { return rebootSequence().run(ctx) }

// PowerOff powers the machine off, with the same sequence and timeouts as [Machine.Reboot].
func (m Machine) PowerOff(ctx context.Context) error { return powerOffSequence().run(ctx) }

const sigrtmin = 34 // glibc's SIGRTMIN; it reserves 32 and 33

func rebootSequence() shutdownSequence {
	return shutdownSequence{
		timeout: rebootTimeout,
		delay:   delayLimit,
		logind:  func(ctx context.Context) error { return callLogind(ctx, "Reboot") },
		systemd: func(ctx context.Context) error { return startTarget(ctx, "reboot.target") },
		force:   forceReboot,
		kernel:  kernelReboot,
	}
}

func powerOffSequence() shutdownSequence {
	return shutdownSequence{
		timeout: rebootTimeout,
		delay:   delayLimit,
		logind:  func(ctx context.Context) error { return callLogind(ctx, "PowerOff") },
		systemd: func(ctx context.Context) error { return startTarget(ctx, "poweroff.target") },
		force:   func() error { return syscall.Kill(1, sigrtmin+14) }, // as forceReboot
		kernel: func() error {
			callWithin(rebootTimeout, unix.Sync)
			return unix.Reboot(unix.LINUX_REBOOT_CMD_POWER_OFF)
		},
	}
}

// shutdownSequence lists the methods to reboot or power off, from the most graceful to the most forceful.
type shutdownSequence struct {
	timeout time.Duration
	delay   time.Duration               // how long to wait after logind accepts the request
	logind  func(context.Context) error // logind notifies the inhibitors, then starts the target
	systemd func(context.Context) error // systemd starts the target
	force   func() error                // systemd kills all processes and unmounts
	kernel  func() error                // does not return on success
}

func (r shutdownSequence) run(ctx context.Context) error {
	logindErr := r.withTimeout(ctx, r.logind)
	if logindErr == nil {
		logindErr = fmt.Errorf("logind did not shut down within %s", r.delay)
		sleep.For(ctx, r.delay)
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	err := r.withTimeout(ctx, r.systemd)
	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return ctx.Err()
	}
	forceErr := r.force()
	if forceErr == nil && !sleep.For(ctx, r.timeout) {
		return ctx.Err()
	}
	if kernel := r.kernel(); kernel != nil {
		return fmt.Errorf("cannot shut down: %w", errors.Join(logindErr, err, forceErr, kernel))
	}
	return nil
}

func (r shutdownSequence) withTimeout(ctx context.Context, do func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, r.timeout)
	defer cancel()
	return do(ctx)
}

// operationInProgress is logind's error if a reboot or shutdown was already requested (systemd's bus-common-errors.h).
const operationInProgress = "org.freedesktop.login1.OperationInProgress"

// callLogind calls a method of logind (org.freedesktop.login1(5)), which responds before it waits for inhibitors.
func callLogind(ctx context.Context, method string) error {
	conn, err := godbus.ConnectSystemBus(godbus.WithContext(ctx))
	if err != nil {
		return fmt.Errorf("cannot reach logind: %w", err)
	}
	defer conn.Close()
	err = conn.Object("org.freedesktop.login1", "/org/freedesktop/login1").
		CallWithContext(ctx, "org.freedesktop.login1.Manager."+method, 0, false).Err
	var refused godbus.Error
	if err == nil || errors.As(err, &refused) && refused.Name == operationInProgress {
		return nil
	}
	return fmt.Errorf("logind refuses %s: %w", method, err)
}

// ShuttingDown reports whether a reboot or shutdown is in progress, from the moment that logind notifies the
// inhibitors.
func (m Machine) ShuttingDown(ctx context.Context) (bool, error) {
	conn, err := godbus.ConnectSystemBus(godbus.WithContext(ctx))
	if err != nil {
		return false, fmt.Errorf("cannot reach logind: %w", err)
	}
	defer conn.Close()
	var down bool
	err = conn.Object("org.freedesktop.login1", "/org/freedesktop/login1").
		StoreProperty("org.freedesktop.login1.Manager.PreparingForShutdown", &down)
	if err != nil {
		return false, fmt.Errorf("cannot read the shutdown state from logind: %w", err)
	}
	return down, nil
}

func startTarget(ctx context.Context, target string) error {
	conn, err := bus(ctx)
	if err != nil {
		return err
	}
	defer conn.Close()
	if _, err := conn.StartUnitContext(ctx, target, "replace-irreversibly", nil); err != nil {
		return fmt.Errorf("cannot start %s: %w", target, err)
	}
	return nil
}

// forceReboot sends SIGRTMIN+15, which makes systemd reboot without stopping units (systemd(1)). It needs no bus.
func forceReboot() error {
	return syscall.Kill(1, sigrtmin+15)
}

func kernelReboot() error {
	callWithin(rebootTimeout, unix.Sync)
	return unix.Reboot(unix.LINUX_REBOOT_CMD_RESTART)
}

// callWithin abandons a call after limit. sync(2) never returns while data waits for an unreachable NFS server.
func callWithin(limit time.Duration, call func()) {
	done := make(chan struct{})
	go func() {
		call()
		close(done)
	}()
	select {
	case <-done:
	case <-time.After(limit):
	}
}

// RebootEarly restarts a machine early in boot, before units and D-Bus have started.
func (m Machine) RebootEarly() error {
	if err := forceReboot(); err != nil {
		return fmt.Errorf("cannot reboot: %w", errors.Join(err, kernelReboot()))
	}
	time.Sleep(rebootTimeout) // systemd kills this process in the meantime
	return fmt.Errorf("cannot reboot: %w", kernelReboot())
}
