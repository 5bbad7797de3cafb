package verify

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"roost/appliance/manager/service/guard"
	"roost/images/durable"
	"roost/images/sleep"
)

const (
	resetFile = "drill.json" // the outcome of the last reset, as it would be if the host were reset now
	resetTick = 250 * time.Millisecond
	// resetGrace is how long a watchdog may be overdue before it counts as broken.
	resetGrace = 30 * time.Second
)

// reset lets the watchdog expire. If that works, it returns only in the next boot, with the seconds until the reset.
func (a *Agent) reset(ctx context.Context, t *task) (out outcome, err error) {
	if t.BootID != a.BootID {
		if _, err := durable.ReadJSON(a.State.Read, resetFile, &out); err != nil || out.ID != t.ID {
			return outcome{}, cmp.Or(err, errors.New("the host restarted before its watchdog was started"))
		}
		return out, nil
	}
	out.ID = t.ID
	if err = a.starve(ctx, &out); err != nil {
		out.Error = err.Error()
	}
	return out, errors.Join(err, a.saveReset(out))
}

// starve starts the watchdog as the guard does, and does not feed it. It returns only if there is no reset.
func (a *Agent) starve(ctx context.Context, out *outcome) (err error) {
	if err := guard.CheckWatchdog(a.Root); err != nil {
		return err
	}
	for !guard.IsDisarmed(a.Root) { // the site has ended the lease already
		if !sleep.For(ctx, resetTick) {
			return ctx.Err()
		}
	}
	if err := cmp.Or(a.saveReset(*out), a.Machine.LendWatchdog(ctx, true)); err != nil {
		return err
	}
	watchdog := guard.NewWatchdog(a.Root)
	defer func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 5*time.Second)
		defer cancel()
		err = errors.Join(err, watchdog.Stop(), a.Machine.LendWatchdog(ctx, false))
	}()
	fed := time.Now() // only the first call feeds; the others wait for the timer to count down
	for out.Limit == 0 || time.Since(fed) < out.Limit+resetGrace {
		if out.Limit == 0 {
			out.Limit, err = watchdog.Feed()
			if err != nil {
				return err
			}
		}
		out.Value = time.Since(fed).Seconds()
		if err := a.saveReset(*out); err != nil {
			return err
		}
		if !sleep.For(ctx, resetTick) {
			return errors.New("the drill was interrupted")
		}
	}
	return fmt.Errorf("the watchdog did not reset the host in %s", out.Limit+resetGrace)
}

func (a *Agent) saveReset(out outcome) error {
	b, _ := json.Marshal(out) // a plain struct
	return a.State.Write(resetFile, b)
}
