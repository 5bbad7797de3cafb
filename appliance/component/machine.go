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

// Machine is the host interface that all components need; linux.Machine implements it. Components extend it.
type Machine interface {
	UnitState(ctx context.Context, unit string) (string, error)
	UnitStarted(ctx context.Context, unit string) (time.Time, error)
	// restarts a running unit with its current settings; does not wait
	StartUnit(ctx context.Context, unit string) error
	StopUnit(ctx context.Context, unit string) error
	Addresses() []string
}

// Files stores small files durably; *durable.Dir implements it.
type Files interface {
	Read(name string) ([]byte, error)
	Write(name string, b []byte) error
}

// ErrOutdated is wrapped by the error for a unit that is running, but started before one of its inputs was written.
// The restart that follows is planned and does not count as a failure of the component.
var ErrOutdated = errors.New("runs with an older")

// Runs returns nil if a unit is in one of the given systemd states and started after its inputs were written.
func Runs(ctx context.Context, m Machine, root string, u Unit, states ...string) error {
	inputs := u.Inputs()
	for _, input := range inputs {
		clampModTime(filepath.Join("/", root, input))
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

// clampModTime resets a modification time that is in the future because the clock was set back. Otherwise the unit
// would count as outdated until the clock catches up. At worst the unit is restarted once more than necessary.
func clampModTime(path string) {
	now := time.Now()
	if info, err := os.Stat(path); err == nil && info.ModTime().After(now) {
		_ = os.Chtimes(path, time.Time{}, now) // on failure the unit counts as outdated, which is safe
	}
}

// File is a rendered configuration or unit file. It is rewritten after each boot, so writes need not be durable.
type File struct {
	Path string // relative to the root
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

// Written returns nil if the file under root has the desired content and mode.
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

// Write writes the file under root unless it already has the desired content and mode.
func (f File) Write(root string) error {
	if f.Written(root) == nil {
		return nil
	}
	return linux.Replace(filepath.Join("/", root, f.Path), []byte(f.Text), f.Mode)
}
