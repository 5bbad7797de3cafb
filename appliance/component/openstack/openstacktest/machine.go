package openstacktest

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"roost/appliance/linux"
)

// Responder is a machine with fixed outputs, by a part of the command line.
type Responder struct {
	Machine
	Outputs map[string]string
}

func (r *Responder) Run(ctx context.Context, _ []byte, program string, args ...string) ([]byte, error) {
	for part, out := range r.Outputs {
		if strings.Contains(strings.Join(args, " "), part) {
			return []byte(out), nil
		}
	}
	return r.Machine.Run(ctx, nil, program, args...)
}

// QEMUMachine runs QEMU's tools, and the scripts of transient units for the user root.
type QEMUMachine struct{ Machine }

func (*QEMUMachine) Run(ctx context.Context, input []byte, program string, args ...string) ([]byte, error) {
	if program == "systemd-run" {
		program = "sh"
		args = slices.Clone(args[slices.Index(args, "/bin/sh")+1:])
		for i := 2; i < len(args); i += 3 {
			args[i] = "root"
		}
	}
	return linux.Machine{}.Run(ctx, input, program, args...)
}

// Shell runs a script in a directory, and fails the test if the script fails.
func Shell(t *testing.T, dir, script string) {
	t.Helper()
	command := exec.Command("sh", "-ec", script)
	command.Dir = dir
	if out, err := command.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
}

// WriteFile creates a file below a host's root.
func WriteFile(t *testing.T, root, name, text string) {
	path := filepath.Join(root, name)
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o600)); err != nil {
		t.Fatal(err)
	}
}

// Machine is a host whose units run when they are started.
type Machine struct {
	mu      sync.Mutex // guards the methods that the product calls concurrently
	Running map[string]time.Time
	Ran     []string
	Broken  string // this one does not run to its end
	Slow    bool   // services take their time until they are up
	Leaves  bool   // a restart has been ordered
	Stopped []string
}

func (m *Machine) Run(_ context.Context, _ []byte, program string, args ...string) ([]byte, error) {
	if m.Broken == program {
		return nil, errors.New("it failed")
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.Ran = append(m.Ran, program+" "+strings.Join(args, " "))
	return nil, nil
}

func (m *Machine) ShuttingDown(context.Context) (bool, error) { return m.Leaves, nil }

func (m *Machine) Memory() (int64, error) { return 16 << 30, nil }

func (m *Machine) Space() (int64, error) { return 200 << 30, nil }

func (m *Machine) Addresses() []string { return []string{"10.0.0.2"} }

func (m *Machine) UnitState(_ context.Context, unit string) (string, error) {
	switch {
	case m.Running[unit].IsZero():
		return "inactive", nil
	case m.Slow:
		return "activating", nil
	}
	return "active", nil
}

func (m *Machine) UnitStarted(_ context.Context, unit string) (time.Time, error) {
	return m.Running[unit], nil
}

func (m *Machine) StartUnit(_ context.Context, unit string) error {
	m.Running[unit] = time.Now()
	return nil
}

func (m *Machine) RunUnit(_ context.Context, unit string) error {
	if unit == m.Broken {
		return errors.New("it failed")
	}
	m.Ran = append(m.Ran, unit)
	return nil
}

func (m *Machine) StopUnit(_ context.Context, unit string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.Running, unit)
	m.Stopped = append(m.Stopped, unit)
	return nil
}

// Keys is a directory in memory.
type Keys map[string][]byte

func (k Keys) Read(name string) ([]byte, error) {
	if b, ok := k[name]; ok {
		return b, nil
	}
	return nil, os.ErrNotExist
}

func (k Keys) Write(name string, b []byte) error { k[name] = b; return nil }

// Backdate makes the running units and the files below root a week older. The times of files lag by up to a tick of
// the kernel, so a file that is written right after the start of a unit would look older than that.
func (m *Machine) Backdate(t *testing.T, root string) {
	t.Helper()
	const week = 7 * 24 * time.Hour
	for unit, started := range m.Running {
		m.Running[unit] = started.Add(-week)
	}
	err := filepath.Walk(root, func(path string, info fs.FileInfo, err error) error {
		if err != nil || !info.Mode().IsRegular() {
			return err
		}
		return os.Chtimes(path, time.Time{}, info.ModTime().Add(-week))
	})
	if err != nil {
		t.Fatal(err)
	}
}
