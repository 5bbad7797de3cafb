package e2e

import (
	"context"
	"fmt"
	"slices"
	"time"

	"roost/appliance/api"
)

// AwaitAlarms follows the site's list of alarms until it is as wanted.
func (s *Site) AwaitAlarms(ctx context.Context, want func([]api.Alarm) bool) error {
	var last []api.Alarm
	err := watch(ctx, s, func(list []api.Alarm) bool {
		last = list
		return want(list)
	}, "alarm", "list", "--all")
	if err != nil {
		return fmt.Errorf("alarms are not as wanted: %w: %v", err, last)
	}
	return nil
}

// HasAlarm reports whether there is a fault of a kind now. It need not have lasted.
func HasAlarm(alarms []api.Alarm, kind string) bool {
	return slices.ContainsFunc(alarms, func(a api.Alarm) bool { return a.Kind == kind && IsPresent(a) })
}

// IsPresent reports whether the condition of an alarm holds now.
func IsPresent(a api.Alarm) bool { return a.State != api.Cleared && a.QuietSince.IsZero() }

// injectFault puts a fault in by a shell command in the one host, and demands that the site tells of it until it is
// repaired.
func (s *Site) injectFault(ctx context.Context, kind, put, repair string) error {
	for _, act := range []struct {
		script, what string
		told         bool
	}{{put, "known", true}, {repair, "over", false}} {
		start := time.Now()
		if _, err := s.Exec(ctx, s.Controller, act.script); err != nil {
			return err
		}
		if err := s.AwaitAlarms(ctx, func(list []api.Alarm) bool {
			return HasAlarm(list, kind) == act.told
		}); err != nil {
			return err
		}
		s.Figure(kind+" is "+act.what, Since(start))
	}
	return nil
}

// BreakUnit has a service of the one host fail at each start for a while.
func (s *Site) BreakUnit(unit, kind string) func(context.Context) error {
	dir := "/run/systemd/system/" + unit + ".d"
	put := "mkdir -p " + dir + "; printf '[Service]\\nExecStartPre=/bin/false\\n' >" + dir + "/broken.conf; "
	return func(ctx context.Context) error {
		return s.injectFault(ctx, kind, put+"systemctl daemon-reload; systemctl restart --no-block "+unit,
			"rm -r "+dir+"; systemctl daemon-reload; systemctl restart --no-block "+unit)
	}
}
