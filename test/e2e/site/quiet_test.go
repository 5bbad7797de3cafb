package site

import (
	"context"
	"errors"
	"flag"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/images/sleep"
)

var watchTime = flag.Duration("duration", 25*time.Minute, "how long TestQuiet and TestLeasesUnderLoad watch the site")

// TestQuiet leaves a site alone. Other scenarios are too eventful to show what timers and watchdogs do then.
func TestQuiet(t *testing.T) {
	s := start(t, "quiet")
	s.BuildEdge()
	s.installThree()
	s.Step("nothing happens for "+watchTime.String(), func(ctx context.Context) error {
		return s.rest(ctx, *watchTime)
	})
}

// rest demands that no daemon restarts, that the active controller stays, and that memory keeps to its budget.
func (s *site) rest(ctx context.Context, length time.Duration) error {
	var alarms []api.Alarm
	if err := s.Query(ctx, &alarms, "alarm", "list", "--all"); err != nil {
		return err
	}
	backedUp, err := s.AgeBackups(ctx, s.Controller)
	if err != nil {
		return err
	}
	start := time.Now()
	s.AllowIdle(length)
	if !sleep.For(ctx, length) {
		return ctx.Err()
	}
	wrong := []error{s.falseAlarms(ctx, alarms, nil), backedUp()}
	limits := map[string]int{"controller-0": 150, "controller-1": 150, "controller-2": 150, "worker-0": 0}
	for name, limit := range limits {
		m := s.MachineOf(name)
		wrong = append(wrong, s.CheckNoRestart(ctx, m, start),
			s.CheckMemory(ctx, m, "roostd.service", 60), s.CheckMemory(ctx, m, "roost-control.service", limit))
	}
	return errors.Join(wrong...)
}
