package linux

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"time"

	"github.com/coreos/go-systemd/v22/dbus"
	godbus "github.com/godbus/dbus/v5"

	"roost/images/subprocess"
)

// UnitStarted returns when the main process of a service started, or the zero time if it is not running.
func (m Machine) UnitStarted(ctx context.Context, unit string) (time.Time, error) {
	conn, err := m.Bus.get(ctx)
	if err != nil {
		return time.Time{}, err
	}
	defer m.Bus.put(ctx, conn)
	property, err := conn.GetUnitTypePropertyContext(ctx, unit, "Service", "ExecMainStartTimestamp")
	if err != nil {
		return time.Time{}, fmt.Errorf("cannot read start of %s: %w", unit, err)
	}
	micros, _ := property.Value.Value().(uint64)
	if micros == 0 {
		return time.Time{}, nil
	}
	return time.UnixMicro(int64(micros)), nil
}

// Restarts returns the number of automatic restarts of a service since it was last started explicitly.
func (m Machine) Restarts(ctx context.Context, unit string) (int, error) {
	conn, err := m.Bus.get(ctx)
	if err != nil {
		return 0, err
	}
	defer m.Bus.put(ctx, conn)
	property, err := conn.GetUnitTypePropertyContext(ctx, unit, "Service", "NRestarts")
	if err != nil {
		return 0, fmt.Errorf("cannot read restarts of %s: %w", unit, err)
	}
	n, _ := property.Value.Value().(uint32)
	return int(n), nil
}

// StartUnit reloads changed unit files and starts or restarts a unit. It does not wait for the job.
func (m Machine) StartUnit(ctx context.Context, unit string) error {
	conn, err := bus(ctx)
	if err != nil {
		return err
	}
	defer conn.Close()
	if err := m.reloadIfChanged(ctx, conn.ReloadContext); err != nil {
		return err
	}
	if err := resetFailed(ctx, conn, unit); err != nil {
		return err
	}
	if _, err := conn.RestartUnitContext(ctx, unit, "replace", nil); err != nil {
		return fmt.Errorf("cannot start %s: %w", unit, err)
	}
	return nil
}

// ReloadUnits reloads systemd's unit files. It works before the system bus has started.
func (m Machine) ReloadUnits(ctx context.Context) error {
	conn, err := dbus.NewSystemdConnectionContext(ctx)
	if err != nil {
		return fmt.Errorf("cannot reach systemd: %w", err)
	}
	defer conn.Close()
	if err := conn.ReloadContext(ctx); err != nil {
		return fmt.Errorf("cannot reload systemd units: %w", err)
	}
	return nil
}

// RunUnit reloads changed unit files, starts a oneshot unit and waits for it to finish.
func (m Machine) RunUnit(ctx context.Context, unit string) error {
	conn, err := bus(ctx)
	if err != nil {
		return err
	}
	defer conn.Close()
	if err := m.reloadIfChanged(ctx, conn.ReloadContext); err != nil {
		return err
	}
	ended := make(chan string, 1)
	if _, err := conn.StartUnitContext(ctx, unit, "replace", ended); err != nil {
		return fmt.Errorf("cannot run %s: %w", unit, err)
	}
	return await(ctx, ended, "run "+unit)
}

// await waits for the result of a systemd job, or until ctx is canceled.
func await(ctx context.Context, ended <-chan string, action string) error {
	select {
	case result := <-ended:
		if result != "done" {
			return fmt.Errorf("cannot %s: the job ended as %s; see the unit's journal", action, result)
		}
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// StopUnit stops a unit and waits for the job. A unit that is not loaded counts as stopped. One that exits
// with an error does not remain failed, which would fail the host's health gate until the next boot.
func (m Machine) StopUnit(ctx context.Context, unit string) error {
	conn, err := bus(ctx)
	if err != nil {
		return err
	}
	defer conn.Close()
	ended := make(chan string, 1)
	if _, err := conn.StopUnitContext(ctx, unit, "replace", ended); err != nil {
		if isNotLoaded(err) {
			return nil
		}
		return fmt.Errorf("cannot stop %s: %w", unit, err)
	}
	if err := await(ctx, ended, "stop "+unit); err != nil {
		return err
	}
	return resetFailed(ctx, conn, unit)
}

// AwaitsRestart reports whether a service has ended, and systemd will restart it after a delay.
func (m Machine) AwaitsRestart(ctx context.Context, unit string) (bool, error) {
	state, err := m.unitProperty(ctx, unit, "SubState")
	return state == "auto-restart", err
}

// ResetRestarts resets the number of automatic restarts of a service, and so the delay of the next one.
func (m Machine) ResetRestarts(ctx context.Context, unit string) error {
	conn, err := bus(ctx)
	if err != nil {
		return err
	}
	defer conn.Close()
	return resetFailed(ctx, conn, unit)
}

// isNotLoaded reports whether systemd has refused a call because the unit is not loaded.
func isNotLoaded(err error) bool {
	refusal, ok := errors.AsType[godbus.Error](err)
	return ok && refusal.Name == "org.freedesktop.systemd1.NoSuchUnit"
}

func resetFailed(ctx context.Context, conn *dbus.Conn, unit string) error {
	if err := conn.ResetFailedUnitContext(ctx, unit); err != nil && !isNotLoaded(err) {
		return fmt.Errorf("cannot reset %s: %w", unit, err)
	}
	return nil
}

// Load applies an nftables script in one transaction.
func (m Machine) Load(ctx context.Context, program string) error {
	return m.pipe(ctx, program, "nft", "-f", "-")
}

// HasTable returns nil if an nftables table, given as "FAMILY NAME", exists.
func (m Machine) HasTable(ctx context.Context, table string) error {
	return m.pipe(ctx, "", "nft", append([]string{"list", "table"}, strings.Fields(table)...)...)
}

func (m Machine) pipe(ctx context.Context, input, name string, args ...string) error {
	_, err := m.Run(ctx, []byte(input), name, args...)
	return err
}

// Run runs a program with input as its standard input, and returns its standard output.
func (m Machine) Run(ctx context.Context, input []byte, name string, args ...string) ([]byte, error) {
	command := exec.CommandContext(ctx, name, args...)
	command.Stdin = bytes.NewReader(input)
	out, err := subprocess.Output(command)
	if err != nil {
		return nil, fmt.Errorf("cannot run %s: %w", name, err)
	}
	return out, nil
}
