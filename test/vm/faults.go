package vm

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"roost/appliance/api"
)

// alarmLimit is how soon the site must know of a fault that was put in. Whether it lasts long enough to be an alarm,
// only time tells.
const alarmLimit = 3 * time.Minute

// awaitAlarms follows the site's list of alarms until it is as wanted.
func (j *Journey) awaitAlarms(ctx context.Context, want func([]api.Alarm) bool) error {
	return j.awaitAlarmsFor(ctx, alarmLimit, want)
}

func (j *Journey) awaitAlarmsFor(ctx context.Context, limit time.Duration, want func([]api.Alarm) bool) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	start := time.Now()
	cmd := j.command(ctx, "alarm", "list", "--all", "--watch", "-o", "json")
	out, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := j.lab.Start(cmd); err != nil {
		return err
	}
	defer func() {
		cancel()
		_ = cmd.Wait() // it was stopped
	}()
	var last []api.Alarm
	for decoder := json.NewDecoder(out); ; {
		var alarms []api.Alarm
		if err := decoder.Decode(&alarms); err != nil {
			return fmt.Errorf("alarms are not as wanted after %s: %w: %v", since(start), err, last)
		}
		if want(alarms) {
			return nil
		}
		last = alarms
	}
}

// tells reports whether there is a fault of a kind now. It need not have lasted.
func tells(alarms []api.Alarm, kind string) bool {
	return slices.ContainsFunc(alarms, func(a api.Alarm) bool { return a.Kind == kind && isPresent(a) })
}

func isPresent(a api.Alarm) bool { return a.State != api.Ended && a.Quiet.IsZero() }

// tellFault puts a fault in by a shell command in the one host, and demands that the site tells of it until it is
// mended.
func (j *Journey) tellFault(ctx context.Context, kind, put, mend string) error {
	for _, act := range []struct {
		script, what string
		told         bool
	}{{put, "known", true}, {mend, "over", false}} {
		start := time.Now()
		if _, err := j.inside(ctx, j.controller, act.script); err != nil {
			return err
		}
		if err := j.awaitAlarms(ctx, func(list []api.Alarm) bool { return tells(list, kind) == act.told }); err != nil {
			return err
		}
		j.note("  "+kind+" is "+act.what, since(start))
	}
	return nil
}

// breakUnit has a service of the one host fail at each start for a while.
func (j *Journey) breakUnit(unit, kind string) func(context.Context) error {
	dir := "/run/systemd/system/" + unit + ".d"
	put := "mkdir -p " + dir + "; printf '[Service]\\nExecStartPre=/bin/false\\n' >" + dir + "/broken.conf; "
	return func(ctx context.Context) error {
		return j.tellFault(ctx, kind, put+"systemctl daemon-reload; systemctl restart --no-block "+unit,
			"rm -r "+dir+"; systemctl daemon-reload; systemctl restart --no-block "+unit)
	}
}

// crashPods makes a deployment whose pods end again and again, and demands one alarm for all of them.
func (j *Journey) crashPods(ctx context.Context) error {
	const kind, entity = "kubernetes-pod-failing", "kubernetes/pod/default/broken"
	start := time.Now()
	if _, err := j.kubectl(ctx, "", "create", "deployment", "broken", "--replicas=5",
		"--image=roost.local/coredns:1.14.6", "--", "/coredns", "-conf", "/nowhere"); err != nil {
		return err
	}
	if err := j.awaitAlarms(ctx, func(list []api.Alarm) bool {
		list = slices.DeleteFunc(list, func(a api.Alarm) bool { return a.Kind != kind })
		return len(list) == 1 && list[0].Entity == entity
	}); err != nil {
		return err
	}
	j.note("  five pods crash, to their alarm", since(start))
	if _, err := j.kubectl(ctx, "", "delete", "deployment", "broken"); err != nil {
		return err
	}
	return j.awaitAlarms(ctx, func(list []api.Alarm) bool { return !tells(list, kind) })
}
