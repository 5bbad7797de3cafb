package site

import (
	"context"
	"errors"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/lab"
	"roost/test/e2e"
)

// outageSteps take three controllers and a worker through two outages. The cable of the UPS leads to a standby.
func (s *site) outageSteps() {
	s.T.Helper()
	names := []string{"controller-1", "worker-0", "controller-0", "controller-2"}
	var all []*lab.Machine
	for _, name := range names {
		all = append(all, s.MachineOf(name))
	}
	ups := e2e.UPS{Site: s.Site, Cable: all[0]}
	awaitAll := func(ctx context.Context, waiting bool) error {
		for _, name := range names {
			if _, err := s.AwaitHost(ctx, name, func(h *api.Host) error {
				if h.Restart != nil || strings.Contains(h.Reason, "workloads wait") != waiting {
					return errors.New("its reason is: " + h.Reason)
				}
				return nil
			}); err != nil {
				return err
			}
		}
		return nil
	}
	s.Step("connect a UPS", func(ctx context.Context) error { return ups.Connect(ctx, 3*time.Minute) })
	s.Step("the mains fail: the site raises an alarm", func(ctx context.Context) error {
		if err := ups.Set(ctx, "OB", 20*time.Minute); err != nil {
			return err
		}
		if err := ups.AwaitAlarm(ctx, "ups-on-battery", true); err != nil {
			return err
		}
		return s.Roost(ctx, "site", "status")
	})
	s.Step("the battery is low, and the UPS cannot cycle: hosts restart and wait", func(ctx context.Context) error {
		if err := ups.Set(ctx, "OB LB", time.Minute); err != nil {
			return err
		}
		return awaitAll(ctx, true)
	})
	s.Step("the mains return with an empty battery: the site continues", func(ctx context.Context) error {
		if err := ups.Set(ctx, "OL LB", time.Minute); err != nil {
			return err
		}
		if err := awaitAll(ctx, false); err != nil {
			return err
		}
		return ups.CheckShutdowns(ctx, 1)
	})
	s.Step("connect a UPS that can cycle", func(ctx context.Context) error {
		return ups.ConnectCycling(ctx, time.Minute)
	})
	s.Step("without a quorum, the remaining hosts power off at a low battery", func(ctx context.Context) error {
		if err := errors.Join(all[2].PowerOff(), all[3].PowerOff()); err != nil {
			return err
		}
		if err := ups.Set(ctx, "OB LB", time.Minute); err != nil {
			return err
		}
		return ups.AwaitOff(ctx, all...)
	})
	s.Step("the UPS cycles: the site returns", func(ctx context.Context) error {
		if err := ups.Cycle(ctx, all...); err != nil {
			return err
		}
		if err := s.AwaitVoters(ctx, 3); err != nil {
			return err
		}
		if err := ups.Connect(ctx, time.Minute); err != nil {
			return err
		}
		return awaitAll(ctx, false)
	})
	s.Step("remove the UPS", ups.Disconnect)
}
