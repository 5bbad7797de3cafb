package component

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"roost/appliance/linux"
)

// Machine is what all components need from the host; linux.Machine implements it. Components extend it for their own
// needs.
type Machine interface {
	UnitState(ctx context.Context, unit string) (string, error)
	UnitStarted(ctx context.Context, unit string) (time.Time, error)
	StartUnit(ctx context.Context, unit string) error // restarts a running one, with its newest settings; does not wait
	StopUnit(ctx context.Context, unit string) error
	Addresses() []string
}

// Files keeps small files durably; *durable.Dir implements it.
type Files interface {
	Read(name string) ([]byte, error)
	Write(name string, b []byte) error
}

// ErrOutdated is wrapped by the error of a unit that runs, but started before one of its inputs was written. The
// restart that follows is planned: it is no failure of the component.
var ErrOutdated = errors.New("runs with an older")

// Runs returns nil if a unit is in one of some states of systemd, and started after its inputs were written.
func Runs(ctx context.Context, m Machine, root string, u Unit, states ...string) error {
	inputs := u.Inputs()
	for _, input := range inputs {
		notOfTomorrow(filepath.Join("/", root, input))
	}
	state, err := m.UnitState(ctx, u.Name)
	if err != nil {
		return err
	}
	if !slices.Contains(states, state) {
		return fmt.Errorf("%s is %s", u.Name, state)
	}
	started, err := m.UnitStarted(ctx, u.Name)
	if err != nil {
		return err
	}
	for _, input := range inputs {
		info, err := os.Stat(filepath.Join("/", root, input))
		if err != nil {
			return fmt.Errorf("%s has no input: %w", u.Name, err)
		}
		if started.Before(info.ModTime()) {
			return fmt.Errorf("%s %w /%s", u.Name, ErrOutdated, input)
		}
	}
	return nil
}

// notOfTomorrow resets the time of a file that was written before the clock was set back. Otherwise every start would
// seem older than the file until the clock has caught up. At worst the unit is restarted once more than necessary.
func notOfTomorrow(path string) {
	now := time.Now()
	if info, err := os.Stat(path); err == nil && info.ModTime().After(now) {
		_ = os.Chtimes(path, time.Time{}, now) // on failure the unit counts as outdated, which is safe
	}
}

// File is a file of a plan: settings or a unit. It is written again after each boot, so it is not durable.
type File struct {
	Path string // below the root
	Mode fs.FileMode
	Text string
}

// Settings returns the step that writes the files of a plan.
func Settings(root string, files func() ([]File, error)) Step {
	each := func(do func(File, string) error) func(context.Context) error {
		return func(context.Context) error {
			list, err := files()
			for _, f := range list {
				if err == nil {
					err = do(f, root)
				}
			}
			return err
		}
	}
	return Step{Name: "settings", Check: each(File.Written), Apply: each(File.Write)}
}

// Written returns nil if the file below root has its text and its mode.
func (f File) Written(root string) error {
	path := filepath.Join("/", root, f.Path)
	have, err := os.ReadFile(path)
	if err == nil && string(have) == f.Text {
		if info, err := os.Stat(path); err == nil && info.Mode().Perm() == f.Mode {
			return nil
		}
	}
	return fmt.Errorf("%s is missing or outdated", path)
}

// Write writes the file below root unless it is there with this text and mode.
func (f File) Write(root string) error {
	if f.Written(root) == nil {
		return nil
	}
	return linux.Replace(filepath.Join("/", root, f.Path), []byte(f.Text), f.Mode)
}
