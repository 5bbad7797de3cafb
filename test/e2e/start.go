package e2e

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"roost/appliance/api"
)

// CheckQuietStart demands that no component has failed since the controller booted, and that none has or had an alarm.
func (s *Site) CheckQuietStart(ctx context.Context) error {
	failed, err := s.Exec(ctx, s.Controller,
		"journalctl -b -u roostd.service | grep 'component failed to start' || true")
	if err != nil {
		return err
	}
	if failed != "" {
		return fmt.Errorf("the start counts as a failure: %s", failed)
	}
	var alarms []api.Alarm
	if err := s.AwaitAlarms(ctx, func(list []api.Alarm) bool { alarms = list; return true }); err != nil {
		return err
	}
	for _, a := range alarms {
		area, _, _ := strings.Cut(a.Kind, "-")
		if a.Kind == "host-unhealthy" || slices.Contains([]string{"kubernetes", "ceph", "openstack"}, area) {
			return fmt.Errorf("the start raised %s (%s): %s", a.Kind, a.State, a.Text)
		}
	}
	return nil
}
