package linux

import (
	"context"
	"fmt"
	"sync"
	"syscall"

	"github.com/coreos/go-systemd/v22/dbus"
)

// GroupDropIn returns the drop-in, relative to the root, that makes a unit part of a service group.
func GroupDropIn(unit string) string { return "run/systemd/system/" + unit + ".d/90-roost-group.conf" }

// Jobs starts and stops units over one shared connection, and never reloads unit files. The zero value is ready to use.
type Jobs struct {
	mu   sync.Mutex // guards conn
	conn *dbus.Conn
}

func (j *Jobs) connect(ctx context.Context) (_ *dbus.Conn, err error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.conn != nil && !j.conn.Connected() {
		j.conn.Close()
		j.conn = nil
	}
	if j.conn == nil {
		j.conn, err = new(Bus).get(ctx)
	}
	return j.conn, err
}

// Start starts a unit, and waits for the job.
func (j *Jobs) Start(ctx context.Context, unit string) error {
	return j.run(ctx, "start", unit, (*dbus.Conn).StartUnitContext)
}

// Stop stops a unit, and waits for the job. A unit that is not loaded counts as stopped.
func (j *Jobs) Stop(ctx context.Context, unit string) error {
	err := j.run(ctx, "stop", unit, (*dbus.Conn).StopUnitContext)
	if isNotLoaded(err) {
		return nil
	}
	return err
}

type enqueue func(conn *dbus.Conn, ctx context.Context, unit, mode string, ended chan<- string) (int, error)

func (j *Jobs) run(ctx context.Context, verb, unit string, job enqueue) error {
	conn, err := j.connect(ctx)
	ended := make(chan string, 1)
	if err == nil {
		_, err = job(conn, ctx, unit, "replace", ended)
	}
	if err != nil {
		return fmt.Errorf("cannot %s %s: %w", verb, unit, err)
	}
	return await(ctx, ended, verb+" "+unit)
}

// Kill sends SIGKILL to all processes of a unit.
func (j *Jobs) Kill(ctx context.Context, unit string) error {
	conn, err := j.connect(ctx)
	if err != nil {
		return err
	}
	return conn.KillUnitWithTarget(ctx, unit, dbus.All, int32(syscall.SIGKILL))
}

// State returns the active state of a unit.
func (j *Jobs) State(ctx context.Context, unit string) (string, error) {
	conn, err := j.connect(ctx)
	if err != nil {
		return "", err
	}
	property, err := conn.GetUnitPropertyContext(ctx, unit, "ActiveState")
	if err != nil {
		return "", fmt.Errorf("cannot read state of %s: %w", unit, err)
	}
	state, _ := property.Value.Value().(string)
	return state, nil
}
