package site

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/lab"
	"roost/test/e2e"
)

// partialSteps break the host of the exclusive service while its heartbeats continue. No host has a BMC.
func (s *site) partialSteps() {
	s.T.Helper()
	for _, fault := range []lab.DiskFault{lab.DiskStalls, lab.DiskFails} {
		name := fmt.Sprintf("the active controller's system disk %ss", fault)
		s.withOwner(name, func(ctx context.Context, host string) error {
			m := s.MachineOf(host)
			// Right after a switchover, the store has written its WAL, and has yet to commit to its database.
			if err := s.awaitControllers(ctx); err != nil {
				return err
			}
			if err := s.Roost(ctx, "site", "handover"); err != nil {
				return err
			}
			if err := s.Roost(ctx, "site", "handover", host); err != nil {
				return err
			}
			if err := m.SetDiskFault(ctx, 0, fault); err != nil {
				return err
			}
			if err := s.timeTakeover(ctx, host, name); err != nil {
				return err
			}
			if err := m.PowerOff(); err != nil {
				return err
			}
			if err := m.SetDiskFault(ctx, 0, lab.DiskWorks); err != nil {
				return err
			}
			if err := m.PowerOn(ctx); err != nil {
				return err
			}
			return s.AwaitReturn(ctx, host)
		})
	}
	s.withOwner("an operator revokes the lease of a running host", func(ctx context.Context, host string) error {
		force := []string{"host", "fence", host, "--force"}
		if err := s.Roost(ctx, "site", "handover", host); err != nil {
			return err
		}
		if err := s.Refused(ctx, []string{"active controller"}, force...); err != nil {
			return err
		}
		if err := s.Roost(ctx, "site", "handover"); err != nil {
			return err
		}
		if err := s.awaitControllers(ctx); err != nil {
			return err
		}
		if err := s.AwaitFencing(ctx, host, "armed"); err != nil {
			return err
		}
		if err := s.Roost(ctx, force...); err != nil {
			return err
		}
		if err := s.timeTakeover(ctx, host, "a forced fence"); err != nil {
			return err
		}
		return s.AwaitReturn(ctx, host)
	})
}

// timeTakeover records how long the service takes to leave a host that has just failed.
func (s *site) timeTakeover(ctx context.Context, host, fault string) error {
	began := time.Now()
	within, cancel := context.WithTimeout(ctx, 5*time.Minute)
	defer cancel()
	_, err := s.AwaitInstance(within, "writer", host)
	s.Figure(fault+": the service runs elsewhere (target 5 min)", e2e.Since(began))
	if err != nil {
		return err
	}
	return s.Roost(ctx, "host", "fence", host)
}

// stopDaemon stops the daemon of the active controller, which has to hand over before it can be fenced.
func (s *site) stopDaemon(ctx context.Context, host string) (err error) {
	for _, name := range threeControllers {
		if err == nil {
			err = s.AwaitReturn(ctx, name)
		}
		if err == nil {
			err = s.AddBMC(ctx, name)
		}
	}
	if err != nil {
		return err
	}
	if err := s.Roost(ctx, "site", "handover", host); err != nil {
		return err
	}
	if err := s.Script(ctx, s.MachineOf(host), "systemctl stop roostd.socket roostd"); err != nil {
		return err
	}
	if err := s.timeTakeover(ctx, host, "the daemon stops"); err != nil {
		return err
	}
	beforeWatchdog, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	return s.AwaitReturn(beforeWatchdog, host)
}

// bootSlowly cuts the power of all hosts, which have BMCs. The service's host is the slowest to boot: it
// outlasts the five minutes for which a new voter awaits it, and then its lease.
func (s *site) bootSlowly(ctx context.Context, owner string) error {
	before, err := s.countPowerOffs(ctx)
	others := slices.DeleteFunc(slices.Clone(threeControllers), func(host string) bool { return host == owner })
	hosts := append([]string{owner}, others...)
	delays := []time.Duration{8 * time.Minute, time.Minute, 0}
	for _, host := range hosts {
		if err == nil {
			err = s.MachineOf(host).PowerOff()
		}
	}
	began := time.Now()
	for i, host := range hosts {
		if err == nil {
			err = s.MachineOf(host).SetBootDelay(delays[i])
		}
		if err == nil {
			err = s.MachineOf(host).PowerOn(ctx)
		}
	}
	if err != nil {
		return err
	}
	s.AllowIdle(delays[0])
	if err := s.awaitTakeover(ctx, owner, api.ProofLease); err != nil {
		return err
	}
	s.Figure("from the power cut until the slowest host's service runs elsewhere", e2e.Since(began))
	if err := s.AwaitReturn(ctx, owner); err != nil {
		return err
	}
	after, err := s.countPowerOffs(ctx)
	s.Figure("hosts return 0, 1 and 8 minutes after a power cut: power-offs (target 0)", fmt.Sprint(after-before))
	if err == nil && (after != before || before == 0) {
		err = fmt.Errorf("the audit log had %d power-offs from earlier steps, and has %d", before, after)
	}
	return err
}

func (s *site) countPowerOffs(ctx context.Context) (n int, err error) {
	var records []api.Record
	err = s.Query(ctx, &records, "audit")
	for _, r := range records {
		if strings.HasPrefix(r.Action, "power off") || strings.HasPrefix(r.Action, "reset") {
			n++
		}
	}
	return n, err
}
