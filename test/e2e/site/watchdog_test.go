package site

import (
	"context"
	"errors"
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

// watchdogSteps arm the worker, a VM with the kernel's watchdog device, and stop its guard.
func (s *site) watchdogSteps() {
	s.T.Helper()
	s.Step("the guard takes the watchdog from systemd, and returns it", func(ctx context.Context) error {
		service := spec.Service{Exclusive: true, Hosts: []string{"worker-0", "controller-0"}}
		return errors.Join(s.ConfigureService(ctx, "writer", service), s.awaitWatchdog(ctx, "armed", "10"),
			s.Roost(ctx, "service", "stop", "writer"), s.awaitWatchdog(ctx, "unarmed", "60"),
			s.Roost(ctx, "service", "start", "writer"), s.awaitWatchdog(ctx, "armed", "10"))
	})
	s.Step("the guard hangs: the VM is reset before the proof", func(ctx context.Context) error {
		err := s.ConfigureService(ctx, "hang", spec.Service{Hosts: []string{"worker-0"}})
		// The daemon keeps polling while the guard hangs, so only the reset makes the host silent.
		if err := errors.Join(err, s.AwaitFencing(ctx, "worker-0", "suspect")); err != nil {
			return err
		}
		return errors.Join(s.Roost(ctx, "service", "stop", "hang"), s.awaitTakeover(ctx, "worker-0", api.ProofLease))
	})
	s.Step("it returns, and the service is stopped", func(ctx context.Context) error {
		return errors.Join(s.AwaitFencing(ctx, "worker-0", "unarmed"),
			s.Roost(ctx, "service", "stop", "writer", "--wait"))
	})
}

// awaitWatchdog waits until the worker is in a state, and its watchdog runs with a timeout.
func (s *site) awaitWatchdog(ctx context.Context, state, seconds string) error {
	h, err := s.AwaitHost(ctx, "worker-0", e2e.Serving)
	if err := errors.Join(err, s.AwaitFencing(ctx, "worker-0", state)); err != nil {
		return err
	}
	return s.Eventually(ctx, func() error {
		return s.onHost(ctx, h.Addresses[0],
			"cd /sys/class/watchdog/watchdog0; cat state timeout; grep -qx active state; grep -qx "+seconds+" timeout")
	})
}

// TestLeasesUnderLoad keeps two hosts armed, with four busy processes for each CPU.
func TestLeasesUnderLoad(t *testing.T) {
	const busy = 4
	duration := *watchTime
	s := start(t, "fencing-load")
	s.Build("1", "edge-services")
	s.MakeSite(e2e.Containers("1")[:4])
	s.Step("install the first controller", s.InstallController)
	s.Step("two controllers join", s.GrowToThree)
	s.Step("two exclusive instances start", func(ctx context.Context) error {
		return s.ConfigureService(ctx, "web", spec.Service{Active: "2", Exclusive: true, Hosts: threeControllers})
	})
	s.Step("no host freezes them", func(ctx context.Context) error {
		s.AllowIdle(duration)
		err := errors.Join(s.AwaitFencing(ctx, "controller-0", "armed"), s.AwaitFencing(ctx, "controller-1", "armed"))
		for range busy * runtime.NumCPU() {
			err = errors.Join(err, s.Script(ctx, s.Controller,
				"systemd-run --collect -p RuntimeMaxSec="+duration.String()+" sh -c 'while :; do :; done'"))
		}
		var sum, load, samples, armed float64
		for end := time.Now().Add(duration); err == nil && time.Now().Before(end) && sleep.For(ctx, time.Minute); {
			text, _ := os.ReadFile("/proc/loadavg") // Sscan fails without it
			_, err = fmt.Sscan(string(text), &load)
			sum, samples = sum+load, samples+1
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
