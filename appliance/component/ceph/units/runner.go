package units

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"time"

	"roost/appliance/component"
)

// Machine is the host interface that Ceph needs; linux.Machine implements it.
type Machine interface {
	component.Machine
	Run(ctx context.Context, input []byte, program string, args ...string) ([]byte, error)
	RunUnit(ctx context.Context, unit string) error
	Restarts(ctx context.Context, unit string) (int, error)
	AwaitsRestart(ctx context.Context, unit string) (bool, error)
	ResetRestarts(ctx context.Context, unit string) error
	Memory() (int64, error) // total memory, in bytes
}

// Runner runs the units of Ceph's daemons on this host.
type Runner struct {
	Root        string // root directory; / outside of tests
	Machine     Machine
	BeforeStart func() // called before a daemon starts
}

// Path returns the absolute path of a name that is relative to the root.
func (r Runner) Path(name string) string { return filepath.Join("/", r.Root, name) }

// Start returns the step that starts a unit.
func (r Runner) Start(u component.Unit, name string, limit time.Duration) component.Step {
	step := component.Start(r.Machine, r.Root, u, "active", "reloading")
	apply := step.Apply
	step.Name = name
	step.Limit = limit
	step.Apply = func(ctx context.Context) error {
		r.BeforeStart()
		if r.Runs(ctx, u) == nil {
			return nil // an interrupted run had started it
		}
		return apply(ctx)
	}
	return step
}

// Runs returns nil if a unit is running with its current configuration.
func (r Runner) Runs(ctx context.Context, u component.Unit) error {
	return component.Runs(ctx, r.Machine, r.Root, u, "active", "reloading")
}

// Installed lists the installed units in the order in which they are stopped.
func (r Runner) Installed() (list []string) {
	for _, pattern := range []string{"ceph-radosgw@*", "ceph-mds@*", "ceph-osd@*", "ceph-osd-make@*", "ceph-mgr@*",
		"ceph-mon@*"} {
		found, err := filepath.Glob(filepath.Join("/", r.Root, Dir, pattern+".service"))
		if err != nil {
			panic(err) // the patterns are well-formed
		}
		for _, path := range found {
			list = append(list, filepath.Base(path))
		}
	}
	return list
}

// RemoveUnit stops a unit and deletes its file.
func (r Runner) RemoveUnit(ctx context.Context, unit string) error {
	if err := r.Machine.StopUnit(ctx, unit); err != nil {
		return err
	}
	return os.RemoveAll(filepath.Join("/", r.Root, Dir, unit))
}

// ManualStep returns a step that only an operator can fix.
func ManualStep(name string, check func(context.Context) error) component.Step {
	return component.Step{Name: name, Check: check, Apply: check, Permanent: true}
}

// OneLine joins errors into a single-line error.
func OneLine(list []error) error {
	var texts []string
	for _, err := range list {
		if err != nil {
			texts = append(texts, err.Error())
		}
	}
	if len(texts) == 0 {
		return nil
	}
	return errors.New(strings.Join(texts, "; "))
}
