package site

import (
	"context"
	"fmt"
	"time"

	"roost/appliance/api"
)

// awaitPoints waits until the worker's graph of the last hour has CPU usage in steps that begin at or before first, and
// at or after last.
func (s *site) awaitPoints(ctx context.Context, first, last time.Time) error {
	return s.Eventually(ctx, func() error {
		var g api.Graphs
		if err := s.Query(ctx, &g, "host", "top", "worker-0"); err != nil {
			return err
		}
		_, _, _, measured := g.Summary(api.GaugeCPU)
		if !measured || g.Points[0].Time.After(first) || g.Points[len(g.Points)-1].Time.Before(last) {
			return fmt.Errorf("the graphs do not reach from %v to %v: %+v", first, last, g.Points)
		}
		return nil
	})
}

// keepGraphs returns two steps. After the first, all controllers have a point of the worker. The second checks that
// the active controller still has that point, and adds new ones.
func (s *site) keepGraphs() (before, after func(context.Context) error) {
	var first time.Time
	before = func(ctx context.Context) error {
		first = time.Now().Truncate(time.Minute)
		return s.awaitPoints(ctx, first, first.Add(2*time.Minute))
	}
	after = func(ctx context.Context) error {
		if err := s.awaitPoints(ctx, first, time.Now()); err != nil {
			return err
		}
		return s.Roost(ctx, "host", "top")
	}
	return before, after
}
