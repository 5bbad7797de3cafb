package allinone

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/test/e2e"
)

// surviveOutages takes the shop through three outages, each after the guest and the application have stored data.
func (s *shop) surviveOutages() {
	const timeout = 3 * time.Minute
	ups := e2e.UPS{Site: s.Site, Cable: s.Controller}
	s.outage(ups, 1, "the UPS cycles its output", func(ctx context.Context) error {
		if err := ups.ConnectCycling(ctx, timeout); err != nil {
			return err
		}
		if err := ups.Set(ctx, "OB", 5*time.Minute); err != nil {
			return err
		}
		if err := ups.AwaitOff(ctx, s.Controller); err != nil {
			return err
		}
		if err := ups.Cycle(ctx, s.Controller); err != nil {
			return err
		}
		if err := ups.AwaitAlarm(ctx, "ups-recovering", true); err != nil {
			return err
		}
		return ups.Connect(ctx, timeout)
	})
	s.outage(ups, 2, "the mains return during the shutdown", func(ctx context.Context) error {
		if err := ups.Set(ctx, "OB", 5*time.Minute); err != nil {
			return err
		}
		if err := s.Eventually(ctx, func() error {
			return s.Script(ctx, s.Controller, "journalctl --boot --unit roostd | grep 'the site is shutting down'")
		}); err != nil {
			return err
		}
		return ups.Set(ctx, "OL", time.Hour)
	})
	s.outage(ups, 3, "the battery runs empty, and is still low on mains", func(ctx context.Context) error {
		if err := ups.Set(ctx, "OB LB", time.Minute); err != nil {
			return err
		}
		if err := ups.AwaitAlarm(ctx, "ups-recovering", true); err != nil {
			return err
		}
		if err := s.Script(ctx, s.Controller, "! pgrep --list-full 'qemu|postgres|kubelet'"); err != nil {
			return err
		}
		if err := ups.Set(ctx, "OL LB", 10*time.Second); err != nil {
			return err
		}
		return ups.Cycle(ctx, s.Controller)
	})
	s.Step("remove the UPS", ups.Disconnect)
}

// outage returns after the host has started again, and its workloads have their data.
func (s *shop) outage(ups e2e.UPS, n int, name string, play func(context.Context) error) {
	s.Step("the guest and the application store data", s.store)
	s.Step(fmt.Sprintf("outage %d: %s", n, name), func(ctx context.Context) error {
		before, err := s.AwaitHost(ctx, "controller-0", e2e.Serving)
		if err != nil {
			return err
		}
		start := time.Now()
		if err := play(ctx); err != nil {
			return err
		}
		_, err = s.AwaitHost(ctx, "controller-0", func(h *api.Host) error {
			if h.BootID == before.BootID {
				return errors.New("it has not restarted")
			}
			return e2e.Ready(start, "kubernetes", "openstack-controller", "openstack-compute")(h)
		})
		return err
	})
	s.checkWorkloads()
	s.Step("both had stopped cleanly", func(ctx context.Context) error {
		log, err := s.Kubectl(ctx, "", "logs", "--namespace", "feeds", "feeds-db-0")
		if err != nil || !strings.Contains(log, "database system was shut down at") {
			return errors.Join(err, fmt.Errorf("PostgreSQL has logged: %s", log))
		}
		var events any
		if err := s.Query(ctx, &events, "event", "list", "--lines", "0"); err != nil {
			return err
		}
		if strings.Contains(fmt.Sprint(events), "was powered off at") {
			return errors.New("the guest was powered off before it had shut down; see roost event list")
		}
		return ups.CheckShutdowns(ctx, n)
	})
}
