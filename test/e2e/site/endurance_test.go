package site

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"runtime"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/images/sleep"
	"roost/test/e2e"
)

var watchTime = flag.Duration("duration", 25*time.Minute, "how long each phase of TestEndurance lasts")

// TestEndurance leaves a site idle, and then overloads it. Other scenarios are too short to show how timers and
// watchdogs behave.
func TestEndurance(t *testing.T) {
	s := start(t, "endurance/edge")
	s.Build("1", "edge-services")
	s.installThree()
	s.Step("nothing happens for "+watchTime.String(), func(ctx context.Context) error {
		return s.rest(ctx, *watchTime)
	})
	s.loadSteps(*watchTime)
}

// rest checks that an idle site has no restart, failover or alarm, and stays within its memory targets.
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
	errs := []error{s.falseAlarms(ctx, alarms, nil), backedUp()}
	limits := map[string]int{"controller-0": 150, "controller-1": 150, "controller-2": 150, "worker-0": 0}
	for name, limit := range limits {
		m := s.MachineOf(name)
		errs = append(errs, s.CheckNoRestart(ctx, m, start),
			s.CheckMemory(ctx, m, "roostd.service", e2e.DaemonMemory),
			s.CheckMemory(ctx, m, "roost-control.service", limit))
	}
	return errors.Join(errs...)
}

// loadSteps keep two hosts armed, with four busy processes for each CPU.
func (s *site) loadSteps(duration time.Duration) {
	s.T.Helper()
	const busy = 4
	s.Step("two exclusive instances start", func(ctx context.Context) error {
		return s.ConfigureService(ctx, "web", spec.Service{Active: "2", Exclusive: true, Hosts: threeControllers})
	})
	s.Step("no host freezes them", func(ctx context.Context) error {
		s.AllowIdle(duration)
		err := s.AwaitFencing(ctx, "controller-0", "armed")
		if err == nil {
			err = s.AwaitFencing(ctx, "controller-1", "armed")
		}
		for range busy * runtime.NumCPU() {
			if err == nil {
				err = s.Script(ctx, s.Controller,
					"systemd-run --collect -p RuntimeMaxSec="+duration.String()+" sh -c 'while :; do :; done'")
			}
		}
		var sum, load, samples, armed float64
		for end := time.Now().Add(duration); err == nil && time.Now().Before(end) && sleep.For(ctx, time.Minute); {
			text, _ := os.ReadFile("/proc/loadavg") // Sscan fails without it
			_, err = fmt.Sscan(string(text), &load)
			sum += load
			samples++
			var f api.HostFencing
			if s.Query(ctx, &f, "host", "fence", "controller-0") == nil && f.Guard.IsArmed() {
				armed++
			}
		}
		status, failed := s.SiteStatus(ctx)
		if err := errors.Join(err, failed); err != nil {
			return err
		}
		freezes := 0
		for _, f := range status.Fencing {
			freezes += f.Guard.Freezes + len(f.Guard.Fenced)
		}
		s.Figure("freezes; minutes; of these seen armed; mean load",
			fmt.Sprintf("%d; %.0f; %.0f; %.1f", freezes, samples, armed, sum/samples))
		if freezes > 0 || armed < 0.9*samples {
			return errors.New("a host lost its lease, or had none to lose")
		}
		return nil
	})
}
