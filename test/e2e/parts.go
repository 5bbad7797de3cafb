package e2e

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"roost/test/scenario"
)

// Part is a subtest of a scenario that is too long for one run.
type Part struct {
	Name string
	Run  func(*Site)
}

// RunParts runs a scenario whose only machine is a VM. The first part creates it. Each further part calls prepare for
// its releases, and continues with the memory and disks that its predecessor has saved, also in an earlier run. If that
// state is missing, or is from other sources, the earlier parts run again.
func RunParts(t *testing.T, name string, machine Machine, prepare func(*Site), parts ...Part) {
	scenario.Require(t, name)
	dir, err := scenario.SavedDir(name)
	if err != nil {
		t.Fatal(err)
	}
	state, sources := filepath.Join(dir, "state"), os.Getenv(scenario.SourcesVariable)
	for i, part := range parts {
		if !t.Run(part.Name, func(t *testing.T) {
			first := i
			for first > 0 && scenario.SavedPart(name, sources) != parts[first-1].Name {
				first--
			}
			if first == 0 {
				if err := os.RemoveAll(dir); err != nil {
					t.Fatal(err)
				}
			}
			t.Cleanup(func() { // after the lab is down
				if i == len(parts)-1 && !t.Failed() {
					if err := os.RemoveAll(dir); err != nil {
						t.Error(err)
					}
				}
			})
			s := newSite(t, name, dir)
			s.Virtual = true
			prepare(s)
			if first > 0 {
				s.Step("resume the VM", func(ctx context.Context) error { return s.resume(ctx, machine, state) })
			}
			for _, p := range parts[first : i+1] {
				p.Run(s)
			}
			if i < len(parts)-1 {
				s.Step("suspend the VM", func(ctx context.Context) error {
					if err := errors.Join(scenario.MarkSaved(name, sources, ""), os.RemoveAll(state),
						s.Controller.Suspend(ctx, state)); err != nil {
						return err
					}
					return scenario.MarkSaved(name, sources, part.Name)
				})
			}
		}) {
			return
		}
	}
}

func (s *Site) resume(ctx context.Context, machine Machine, state string) (err error) {
	if err := s.MakeLab(ctx); err != nil {
		return err
	}
	if s.Controller, err = s.Add(ctx, machine); err != nil {
		return err
	}
	if err := s.Controller.Resume(ctx, state); err != nil {
		return fmt.Errorf("%w; remove %s to start again", err, filepath.Dir(state))
	}
	_, err = s.AwaitHost(ctx, "controller-0", Serving)
	return err
}
