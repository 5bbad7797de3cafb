package e2e

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"roost/images/sleep"
)

// MeasureIdle returns the step that leaves the controllers alone for a minute, and reports the CPU time of roostd run
// and roostd control on each, with their child processes.
func (s *Site) MeasureIdle(label string, controllers ...string) func(context.Context) error {
	return func(ctx context.Context) error {
		active, err := s.Active(ctx)
		if err != nil {
			return err
		}
		sleep.For(ctx, 15*time.Second) // the managers still react to the previous step
		before := map[string]time.Duration{}
		start := time.Now()
		for _, host := range controllers {
			before[host], err = s.daemonCPU(ctx, host)
			if err != nil {
				return err
			}
		}
		sleep.For(ctx, time.Minute)
		elapsed := time.Since(start)
		for _, host := range controllers {
			after, err := s.daemonCPU(ctx, host)
			if err != nil {
				return err
			}
			role := "standby"
			if host == active {
				role = "active"
			}
			s.Figure(fmt.Sprintf("idle CPU of %s (%s), %s", host, role, label),
				fmt.Sprintf("%.2f %% of a core", 100*(after-before[host]).Seconds()/elapsed.Seconds()))
		}
		return nil
	}
}

func (s *Site) daemonCPU(ctx context.Context, host string) (sum time.Duration, err error) {
	out, err := s.Exec(ctx, s.MachineOf(host), "systemctl show --value -p CPUUsageNSec roostd roost-control")
	if err != nil {
		return 0, err
	}
	for field := range strings.FieldsSeq(out) {
		n, err := strconv.ParseInt(field, 10, 64)
		if err != nil {
			return 0, fmt.Errorf("cannot read the CPU time on %s: %q", host, out)
		}
		sum += time.Duration(n)
	}
	return sum, nil
}
