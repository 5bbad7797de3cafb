package linux

import (
	"context"
	"fmt"
	"math"

	godbus "github.com/godbus/dbus/v5"
)

// LendWatchdog makes systemd close the hardware watchdog so that another process can open it, or take it back.
func (m Machine) LendWatchdog(ctx context.Context, lend bool) error {
	timeout := uint64(math.MaxUint64) // restores the configured value
	if lend {
		timeout = 0
	}
	conn, err := godbus.ConnectSystemBus(godbus.WithContext(ctx))
	if err == nil {
		defer conn.Close()
		err = conn.Object("org.freedesktop.systemd1", "/org/freedesktop/systemd1").
			SetProperty("org.freedesktop.systemd1.Manager.RuntimeWatchdogUSec", godbus.MakeVariant(timeout))
	}
	if err != nil {
		return fmt.Errorf("cannot change systemd's use of the watchdog: %w", err)
	}
	return nil
}
