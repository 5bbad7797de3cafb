package site

import (
	"context"
	"fmt"
	"testing"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/test/e2e"
)

// TestMixedReleases takes a site of the previous release of Roost to these sources and back, one host at a time. With
// any mix of the two, a controller of either can be the active one.
func TestMixedReleases(t *testing.T) {
	s := start(t, "mixed-releases")
	s.WithReleased(e2e.PreviousRelease, func() { s.BuildEdge() })
	s.Build("2", "edge-2")
	s.WithReleased(e2e.PreviousRelease, s.installThree)
	controllers := []string{"controller-0", "controller-1", "controller-2"}
	s.Step("the previous release idles", s.MeasureIdle("previous release", controllers...))
	fromDepot := func(verb string, flags ...string) func(context.Context) error {
		return func(ctx context.Context) error {
			return s.Roost(ctx, append([]string{"update", verb, s.Depot("2"), "--release", s.Digest("2")}, flags...)...)
		}
	}
	s.Step("it plans an update with canaries from a depot", fromDepot("start", "--canary", "1", "--dry-run"))
	s.Step("it stages the release on the worker", fromDepot("stage", "--only", "worker-0", "--wait"))
	s.Step("update one controller", fromDepot("start", "--only", "controller-1", "--wait"))
	s.Step("the updated controller runs the site", s.activate("controller-1", "10.77.0.53"))
	s.Step("it loses its power: one of the previous release takes over", s.FailOver)
	s.Step("update all others", s.UpdateAll("2", "worker-0", "controller-0", "controller-1", "controller-2"))
	s.WithReleased(e2e.PreviousRelease, func() {
		s.Step("the command of the previous release still works", s.activate("controller-0", "10.77.0.54"))
	})
	s.Step("these sources idle", s.MeasureIdle("these sources", controllers...))
	limited := &limitedOperators{site: s}
	s.Step("an operator gets an end date, and another one only a VM", limited.add)
	for _, name := range []string{"worker-0", "controller-2", "controller-1", "controller-0"} {
		s.Step("roll "+name+" back", func(ctx context.Context) error {
			if err := s.Roost(ctx, "host", "rollback", name); err != nil {
				return err
			}
			_, err := s.AwaitHost(ctx, name, func(h *api.Host) error {
				if h.Software.Updating() { // until then, the site refuses to interrupt another voter
					return fmt.Errorf("its phase is %s", h.Software.Phase)
				}
				return s.Runs("1")(h)
			})
			if err != nil {
				return err
			}
			return s.AwaitVoters(ctx, 3)
		})
	}
	s.Step("the previous release runs the site again", s.activate("controller-2", "10.77.0.55"))
	s.Step("it refuses both and their sessions, and keeps their limits", limited.checkDenied)
}

// activate returns the step that makes a controller the active one, and has it bring a name server to the worker.
func (s *site) activate(name, server string) func(context.Context) error {
	return func(ctx context.Context) error {
		if err := s.AwaitVoters(ctx, 3); err != nil {
			return err
		}
		active, err := s.Active(ctx)
		if err == nil && active != name {
			err = s.Roost(ctx, "site", "handover", name)
		}
		if err != nil {
			return err
		}
		if err := s.ChangeSite(ctx, func(c *spec.SiteConfig) { c.DNS = []string{server} }); err != nil {
			return err
		}
		return s.Eventually(ctx, func() error {
			_, err := s.Exec(ctx, s.Worker, "grep -F "+server+" /etc/systemd/resolved.conf.d/roost.conf")
			return err
		})
	}
}
