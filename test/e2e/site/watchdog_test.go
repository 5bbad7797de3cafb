package site

import (
	"context"
	"fmt"
	"time"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/test/e2e"
)

// watchdogSteps arm the worker, a VM with the TCO watchdog of q35, and stop its guard.
func (s *site) watchdogSteps() {
	s.T.Helper()
	s.Step("the initrd loads the watchdog's driver before the disk's", func(ctx context.Context) error {
		h, err := s.AwaitHost(ctx, "worker-0", e2e.Serving)
		if err != nil {
			return err
		}
		return s.onHost(ctx, h.Addresses[0], "sed '1,/^nvme /d' /proc/modules | grep ^iTCO_wdt") // newest first
	})
	s.Step("the guard takes the watchdog from systemd, and returns it", func(ctx context.Context) error {
		service := spec.Service{Exclusive: true, Hosts: []string{"worker-0", "controller-0"}}
		if err := s.ConfigureService(ctx, "writer", service); err != nil {
			return err
		}
		if err := s.awaitWatchdog(ctx, "armed", "10"); err != nil {
			return err
		}
		if err := s.Roost(ctx, "service", "stop", "writer"); err != nil {
			return err
		}
		if err := s.awaitWatchdog(ctx, "unarmed", "60"); err != nil {
			return err
		}
		if err := s.Roost(ctx, "service", "start", "writer"); err != nil {
			return err
		}
		return s.awaitWatchdog(ctx, "armed", "10")
	})
	s.Step("the lease allows for the second expiry of the timer", func(ctx context.Context) error {
		var f api.HostFencing
		err := s.Query(ctx, &f, "host", "fence", "worker-0")
		if err == nil && (!f.Guard.IsArmed() || f.Guard.Lease.WatchdogSeconds != 20) {
			err = fmt.Errorf("the guard is %+v, want a lease with a watchdog of 20 s", f.Guard)
		}
		return err
	})
	s.Step("the guard hangs: the VM is reset before the proof", func(ctx context.Context) error {
		start := time.Now()
		err := s.ConfigureService(ctx, "hang", spec.Service{Hosts: []string{"worker-0"}})
		// The daemon keeps polling while the guard hangs, so only the reset makes the host silent.
		if err != nil {
			return err
		}
		if err := s.AwaitFencing(ctx, "worker-0", "suspect"); err != nil {
			return err
		}
		s.Figure("from the order to hang the guard until the site notices the reset", e2e.Since(start))
		// its next boot would be an earlier proof
		if err := s.Worker.SetCable(false); err != nil {
			return err
		}
		if err := s.Roost(ctx, "service", "stop", "hang"); err != nil {
			return err
		}
		if err := s.awaitTakeover(ctx, "worker-0", api.ProofLease); err != nil {
			return err
		}
		return s.Worker.SetCable(true)
	})
	s.Step("it returns, and the service is stopped", func(ctx context.Context) error {
		if err := s.AwaitFencing(ctx, "worker-0", "unarmed"); err != nil {
			return err
		}
		return s.Roost(ctx, "service", "stop", "writer", "--wait")
	})
}

// awaitWatchdog waits until the worker is in a state, and its watchdog runs with a timeout.
func (s *site) awaitWatchdog(ctx context.Context, state, seconds string) error {
	h, err := s.AwaitHost(ctx, "worker-0", e2e.Serving)
	if err != nil {
		return err
	}
	if err := s.AwaitFencing(ctx, "worker-0", state); err != nil {
		return err
	}
	return s.Eventually(ctx, func() error {
		return s.onHost(ctx, h.Addresses[0],
			"cd /sys/class/watchdog/watchdog0; cat state timeout; grep -qx active state; grep -qx "+seconds+" timeout")
	})
}
