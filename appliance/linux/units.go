package linux

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"
	"github.com/coreos/go-systemd/v22/dbus"
	godbus "github.com/godbus/dbus/v5"
)

// bus connects to systemd, through the system bus or, as root, its private socket.
func bus(ctx context.Context) (*dbus.Conn, error) {
	conn, err := dbus.NewWithContext(ctx)
	if err != nil {
		return nil, fmt.Errorf("cannot reach systemd: %w", err)
	}
	return conn, nil
}

// UnitState returns the active state of a unit, such as active, inactive, failed or activating.
func (m Machine) UnitState(ctx context.Context, unit string) (string, error) {
	return m.unitProperty(ctx, unit, "ActiveState")
}

func (m Machine) unitProperty(ctx context.Context, unit, name string) (string, error) {
	conn, err := m.Bus.get(ctx)
	if err != nil {
		return "", err
	}
	defer m.Bus.put(ctx, conn)
	property, err := conn.GetUnitPropertyContext(ctx, unit, name)
	if err != nil {
		return "", fmt.Errorf("cannot read state of %s: %w", unit, err)
	}
	state, _ := property.Value.Value().(string)
	return state, nil
}

// UnitExists reports whether systemd finds a definition of a unit. [Machine.UnitState] reports an unknown unit as
// inactive.
func (m Machine) UnitExists(ctx context.Context, unit string) (bool, error) {
	state, err := m.unitProperty(ctx, unit, "LoadState")
	return err == nil && state != "not-found", err
}

// FailedUnits returns the sorted names of the failed units. It omits those of service groups and of containers, whose
// failures are not the host's.
func (m Machine) FailedUnits(ctx context.Context) ([]string, error) {
	names, err := m.unitsIn(ctx, "failed")
	return slices.DeleteFunc(names, func(unit string) bool {
		return strings.HasPrefix(unit, "cri-containerd-") || Exists(m.path(GroupDropIn(unit)))
	}), err
}

// RestartingUnits returns the sorted names of the services that are waiting for an automatic restart.
func (m Machine) RestartingUnits(ctx context.Context) ([]string, error) {
	return m.unitsIn(ctx, "auto-restart", "auto-restart-queued")
}

func (m Machine) unitsIn(ctx context.Context, states ...string) ([]string, error) {
	conn, err := m.Bus.get(ctx)
	if err != nil {
		return nil, err
	}
	defer m.Bus.put(ctx, conn)
	units, err := conn.ListUnitsFilteredContext(ctx, states)
	if err != nil {
		return nil, fmt.Errorf("cannot list %s units: %w", states[0], err)
	}
	var names []string
	for _, u := range units {
		names = append(names, u.Name)
	}
	slices.Sort(names)
	return names, nil
}

// RunConfined runs a program as a transient unit with a dynamic user and a read-only file system. It returns an error
// unless the program exits with status 0. The output goes to the journal.
func (m Machine) RunConfined(ctx context.Context, name string, argv []string, limit time.Duration) error {
	if len(argv) == 0 {
		return errors.New("cannot run program: none is named")
	}
	conn, err := bus(ctx)
	if err != nil {
		return err
	}
	defer conn.Close()
	unit := "roost-" + name + "-" + strconv.FormatInt(time.Now().UnixNano(), 36) + ".service"
	property := func(name string, value any) dbus.Property {
		return dbus.Property{Name: name, Value: godbus.MakeVariant(value)}
	}
	ended := make(chan string, 1)
	_, err = conn.StartTransientUnitContext(ctx, unit, "replace", []dbus.Property{
		dbus.PropDescription("Roost gate " + name), dbus.PropType("oneshot"), dbus.PropExecStart(argv, false),
		property("DynamicUser", true), property("NoNewPrivileges", true), property("ProtectSystem", "strict"),
		property("ProtectHome", "yes"),
		property("PrivateTmp", true), property("TimeoutStartUSec", uint64(limit/time.Microsecond)),
		property("CollectMode", "inactive-or-failed"),
	}, ended)
	if err != nil {
		return fmt.Errorf("cannot run %s: %w", argv[0], err)
	}
	select {
	case result := <-ended:
		if result != "done" {
			return fmt.Errorf("%s: %s", strings.Join(argv, " "), result)
		}
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Reload reloads a unit, or restarts it if it does not support reloading.
func (m Machine) Reload(ctx context.Context, unit string) error {
	conn, err := bus(ctx)
	if err != nil {
		return err
	}
	defer conn.Close()
	ended := make(chan string, 1)
	if _, err := conn.ReloadOrTryRestartUnitContext(ctx, unit, "replace", ended); err != nil {
		return fmt.Errorf("cannot reload %s: %w", unit, err)
	}
	select {
	case result := <-ended:
		if result != "done" {
			return fmt.Errorf("cannot reload %s: %s", unit, result)
		}
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Notify sends systemd the daemon's readiness and a one-line status.
func (m Machine) Notify(ready bool, status string) error {
	state := "STATUS=" + status
	if ready {
		state = daemon.SdNotifyReady + "\n" + state
	}
	if _, err := daemon.SdNotify(false, state); err != nil {
		return fmt.Errorf("cannot notify systemd: %w", err)
	}
	return nil
}

// Watchdog pings systemd's watchdog at a third of its interval while alive returns true, until ctx is canceled. If the
// watchdog is disabled, it only waits for ctx.
func (m Machine) Watchdog(ctx context.Context, alive func() bool) error {
	interval, err := daemon.SdWatchdogEnabled(false)
	if err != nil || interval == 0 {
		<-ctx.Done()
		return nil
	}
	tick := time.NewTicker(interval / 3)
	defer tick.Stop()
	for {
		if alive() {
			if _, err := daemon.SdNotify(false, daemon.SdNotifyWatchdog); err != nil {
				return fmt.Errorf("cannot feed watchdog: %w", err)
			}
		}
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
	}
}
