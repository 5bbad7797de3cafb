package e2e

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/lab"
	"roost/appliance/spec"
)

// upsFile has the variables that dummy-ups reports. Only the machine with the cable has it.
const upsFile = "/var/lib/lab-ups.seq"

// UPS is NUT's dummy-ups on a controller. The lab plays its outlet.
type UPS struct {
	Site  *Site
	Cable *lab.Machine // the controller that reads it
}

// Set changes the flags of the UPS, such as "OB LB", and its runtime.
func (u UPS) Set(ctx context.Context, flags string, runtime time.Duration) error {
	const script = `printf 'ups.status: %s\nbattery.runtime: %.0f\nbattery.charge: %.0f\nups.load: 30\n' >%[4]s.new
		chmod 644 %[4]s.new; mv %[4]s.new %[4]s; sync %[4]s`
	charge := 100 * runtime.Seconds() / time.Hour.Seconds()
	return u.Site.Script(ctx, u.Cable, fmt.Sprintf(script, flags, runtime.Seconds(), charge, upsFile))
}

// Connect configures a UPS on mains that cannot cycle its output. Its reserve gives a shutdown the timeout.
func (u UPS) Connect(ctx context.Context, timeout time.Duration) error {
	return u.configure(ctx, timeout, &spec.UPS{Driver: "dummy-ups", Port: upsFile})
}

// ConnectCycling is like [UPS.Connect], but puts NUT's driver clone in between, which accepts the command to cycle.
// After the next boot of the controller, contact is lost until [UPS.Connect].
func (u UPS) ConnectCycling(ctx context.Context, timeout time.Duration) error {
	if err := u.Set(ctx, "OL", time.Hour); err != nil { // dummy-ups exits without its file
		return err
	}
	err := u.Site.Script(ctx, u.Cable, `systemd-run --unit lab-ups --uid nut --setenv NUT_STATEPATH=/run/roost-ups \
		--property RuntimeDirectory=roost-ups --property RuntimeDirectoryPreserve=yes \
		--property RuntimeDirectoryMode=0700 /usr/lib/nut/dummy-ups -F -s lab -x port=`+upsFile)
	if err != nil {
		return err
	}
	options := map[string]string{"offdelay": "300", "load.status": "outlet.1.status"}
	return u.configure(ctx, timeout, &spec.UPS{Driver: "clone", Port: "dummy-ups-lab", Options: options})
}

func (u UPS) configure(ctx context.Context, timeout time.Duration, setting *spec.UPS) error {
	setting.Reserve = (timeout + 3*time.Minute).String()
	setting.Recharge = "1s" // 0s would also shorten the wait without contact
	if err := u.Set(ctx, "OL", time.Hour); err != nil {
		return err
	}
	if err := u.Site.ChangeSite(ctx, func(c *spec.SiteConfig) { c.UPS = setting }); err != nil {
		return err
	}
	return u.Await(ctx, func(s *api.UPSStatus) bool {
		return s.Source == api.OnMains && s.CanCycle == (setting.Driver == "clone")
	})
}

// Disconnect removes the setting, after which no program of NUT may run.
func (u UPS) Disconnect(ctx context.Context) error {
	if err := u.Site.Roost(ctx, "site", "config", "unset", "ups"); err != nil {
		return err
	}
	return u.Site.Eventually(ctx, func() error { return u.Site.Script(ctx, u.Cable, "! pgrep --list-full --uid nut") })
}

// Await waits for a state in the site's status.
func (u UPS) Await(ctx context.Context, want func(*api.UPSStatus) bool) error {
	return u.Site.Poll(ctx, 2*time.Second, func() error {
		status, err := u.Site.SiteStatus(ctx)
		switch {
		case err != nil:
			return err
		case status.UPS == nil:
			return errors.New("the site has no UPS")
		case !want(status.UPS):
			return fmt.Errorf("the UPS is %+v: %s", *status.UPS, status.UPS)
		}
		return nil
	})
}

// AwaitAlarm waits until the condition of a kind is present, or absent.
func (u UPS) AwaitAlarm(ctx context.Context, kind string, present bool) error {
	return u.Site.Poll(ctx, 2*time.Second, func() error {
		var list []api.Alarm
		if err := u.Site.Query(ctx, &list, "alarm", "list", "--all"); err != nil {
			return err
		}
		if HasAlarm(list, kind) != present {
			return fmt.Errorf("the presence of %s is not %v", kind, present)
		}
		return nil
	})
}

// AwaitOff waits until machines have powered themselves off.
func (u UPS) AwaitOff(ctx context.Context, machines ...*lab.Machine) error {
	u.Site.AllowIdle(3 * time.Minute)
	return u.Site.Eventually(ctx, func() error {
		if i := slices.IndexFunc(machines, (*lab.Machine).Running); i >= 0 {
			return fmt.Errorf("%s is on", machines[i].Name)
		}
		return nil
	})
}

// Cycle cuts and restores the power of machines.
func (u UPS) Cycle(ctx context.Context, machines ...*lab.Machine) error {
	for _, m := range machines {
		if err := m.PowerOff(); err != nil {
			return err
		}
	}
	for _, m := range machines {
		if err := m.PowerOn(ctx); err != nil {
			return err
		}
	}
	return nil
}

// CheckShutdowns checks that the UPS has caused a number of ordered shutdowns, in which no host was late.
func (u UPS) CheckShutdowns(ctx context.Context, want int) error {
	var records []api.Record
	if err := u.Site.Query(ctx, &records, "audit"); err != nil {
		return err
	}
	got := 0
	for _, r := range records {
		if r.Action == "continue shutdown of site" && strings.Contains(r.Detail, "after a timeout") {
			return fmt.Errorf("the audit log has %s", r.Detail)
		}
		if r.Action == "shut down site" && r.Actor == api.UPSActor {
			got++
		}
	}
	if got != want {
		return fmt.Errorf("the UPS has shut the site down %d times, want %d", got, want)
	}
	return nil
}
