package site

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/test/e2e"
)

// TestDelta updates a site by a delta between two real releases, and then from a staged release, with a canary.
func TestDelta(t *testing.T) {
	s := start(t, "delta")
	s.BuildEdge("2")
	s.Build("next", "edge-next")
	s.MakeSite(e2e.Containers("1")[:2])
	s.InstallPair()
	s.Step("push release 2 from a depot that also has release 1", func(ctx context.Context) error {
		both := s.Path("depot")
		err := s.Roost(ctx, "release", "copy", s.Depot("1"), both, "--release", s.Digest("1"))
		if err == nil {
			err = s.Roost(ctx, "release", "copy", s.Depot("2"), both, "--release", s.Digest("2"))
		}
		began := time.Now()
		if err == nil {
			err = s.Roost(ctx, "release", "push", both, "--release", s.Digest("2"))
		}
		s.Figure("making, sending and rebuilding the delta", e2e.Since(began))
		return err
	})
	s.Step("each host updates by the delta", func(ctx context.Context) error {
		var u api.Update
		err := s.UpdateAll("2", "worker-0", "controller-0")(ctx)
		if err == nil {
			err = s.Query(ctx, &u, "update", "status")
		}
		for _, h := range u.Hosts {
			s.Figure("bytes that "+h.Name+" saved", e2e.Megabytes(h.Saved))
			if h.Saved == 0 {
				err = errors.Join(err, fmt.Errorf("%s downloaded the full image", h.Name))
			}
		}
		return err
	})
	s.Step("the hosts stage the next release", func(ctx context.Context) error {
		if err := s.Publish(ctx, "next"); err != nil {
			return err
		}
		return s.Roost(ctx, "update", "stage", s.Digest("next"), "--wait")
	})
	s.Step("the controller follows a canary after its soak", s.updateWithCanary)
}

func (s *site) updateWithCanary(ctx context.Context) error {
	var u api.Update
	if err := s.Roost(ctx, "update", "start", s.Digest("next"), "--canary", "1", "--soak", "1m", "--wait"); err != nil {
		return err
	}
	if err := s.Query(ctx, &u, "update", "status"); err != nil {
		return err
	}
	if len(u.Hosts) != 2 || !u.Hosts[0].Canary || u.Hosts[1].Started.Sub(u.Hosts[0].Finished) < time.Minute {
		return fmt.Errorf("the second host did not wait for the soak: %+v", u.Hosts)
	}
	_, err := s.AwaitHost(ctx, "controller-0", s.Runs("next"))
	return err
}
