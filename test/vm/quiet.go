package vm

import (
	"context"
	"errors"
	"fmt"
	"time"

	"roost/appliance/api"
	"roost/appliance/linux"
	"roost/test/lab"
)

// quietPhases leave a site alone. Other journeys are too eventful to show what timers and watchdogs do then.
func (j *Journey) quietPhases(length time.Duration) []phase {
	return []phase{
		{"build a release of edge", j.buildOne},
		{"make the site and a lab of containers", j.makeControllers},
		{"discover and install the first controller", j.installController},
		{"approve two more controllers, and a worker", j.joinControllers},
		{"nothing happens for " + length.String(), func(ctx context.Context) error { return j.rest(ctx, length) }},
	}
}

// rest demands that no daemon restarts, that the active controller stays, and that memory keeps to its budget.
func (j *Journey) rest(ctx context.Context, length time.Duration) error {
	var alarms []api.Alarm
	if err := j.query(ctx, &alarms, "alarm", "list", "--all"); err != nil {
		return err
	}
	start := time.Now()
	if !linux.Sleep(ctx, length) {
		return ctx.Err()
	}
	wrong := []error{j.falseAlarms(ctx, alarms, nil)}
	limits := map[string]int{"controller-0": 150, "controller-1": 150, "controller-2": 150, "worker-0": 0}
	for name, limit := range limits {
		m := j.machineOf(name)
		wrong = append(wrong, j.undisturbed(ctx, m, start),
			j.judgeMemory(ctx, m, "roostd.service", 60), j.judgeMemory(ctx, m, "roost-control.service", limit))
	}
	return errors.Join(wrong...)
}

// undisturbed demands that no daemon of a container has started, and no controller become active there, since a time.
func (j *Journey) undisturbed(ctx context.Context, m *lab.Machine, since time.Time) error {
	return j.inMachine(ctx, m, fmt.Sprintf("journalctl -q -u roostd -u roost-control --since @%d >/run/said\n"+
		"! grep -E 'Started roost|is the active one' /run/said >&2", since.Unix()+1))
}
