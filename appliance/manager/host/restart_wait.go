package host

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"time"

	"roost/appliance/api"
)

const (
	// waitLimit is how long a planned restart waits for running work. Then the host restarts anyway: an update that
	// never ends is worse, and the work is designed to survive a power loss. It does not apply to blockers.
	waitLimit    = 30 * time.Minute
	pollInterval = 10 * time.Second // interval of checks

	moveLimit    = 10 * time.Minute // time for the next workload to move to another host
	moveInterval = time.Second
)

// ErrWithdrawn means that a restart is no longer wanted.
var ErrWithdrawn = errors.New("the restart was withdrawn")

// Await returns when a restart that was requested at the time since may begin: no component blocks it, and workloads
// have moved. It calls wanted regularly, and returns [ErrWithdrawn] once that is false.
func (r *Restarts) Await(ctx context.Context, since time.Time, wanted func() bool) error {
	defer r.setWaitReason("")
	defer r.blocked.Store(false)
	for moved := false; ctx.Err() == nil; {
		if !wanted() {
			return ErrWithdrawn
		}
		now, force, changed := r.overrides()
		if now {
			r.Log.Warn("restarting without waiting, as requested")
			return nil
		}
		impact := r.Ask(ctx)
		if force {
			impact.Blockers = nil
		}
		r.blocked.Store(len(impact.Blockers) > 0)
		may, why := mayRestart(impact, since, time.Now())
		switch {
		case r.Held():
			r.setWaitReason("")
			pause(ctx, pollInterval, changed)
		case !may:
			r.setWaitReason(why)
			if moved {
				r.Move(ctx) // the blocker may be a workload that is still moving
			}
			pause(ctx, pollInterval, changed)
		case len(impact.Moves) > 0 && !moved:
			r.move(ctx, wanted)
			moved = true // that takes time, so the components are queried again
		default:
			if why != "" {
				r.Log.Warn("restarting although work is running", "for", why)
			}
			return ctx.Err()
		}
	}
	return ctx.Err()
}

// Blocked reports whether a restart is waiting without a time limit.
func (r *Restarts) Blocked() bool { return r.blocked.Load() }

// move returns when the workloads have moved to other hosts, or the time limit has expired. Those that remain are
// stopped gracefully by the shutdown.
func (r *Restarts) move(ctx context.Context, wanted func() bool) {
	end := time.Time{}
	fewest := math.MaxInt
	for ctx.Err() == nil && wanted() {
		left := r.Move(ctx)
		if len(left) < fewest {
			end = time.Now().Add(moveLimit)
			fewest = len(left)
		}
		now, _, changed := r.overrides()
		if len(left) == 0 {
			return
		}
		if now || !time.Now().Before(end) {
			r.Log.Warn("restarting although workloads have not moved", "left", left)
			return
		}
		r.setWaitReason(fmt.Sprintf("moving workloads before the restart, until %s at the latest: %s",
			clock(end), strings.Join(left, "; ")))
		pause(ctx, moveInterval, changed)
	}
}

func pause(ctx context.Context, d time.Duration, interrupt <-chan struct{}) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-ctx.Done():
	case <-timer.C:
	case <-interrupt:
	}
}

func (r *Restarts) setWaitReason(why string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if why != "" && why != r.waitReason {
		r.Log.Info("restart is waiting", "for", why)
	}
	r.waitReason = why
}

// mayRestart reports whether a restart that was requested at the time since may begin, and the reason for waiting.
func mayRestart(impact api.RestartImpact, since, now time.Time) (bool, string) {
	if len(impact.Blockers) > 0 {
		return false, "waiting to restart: " + strings.Join(impact.Blockers, "; ") +
			"; roost host restart --now --force overrides this"
	}
	if len(impact.Wait) == 0 {
		return true, ""
	}
	why := fmt.Sprintf("waiting to restart, until %s at the latest: %s",
		clock(since.Add(waitLimit)), strings.Join(impact.Wait, "; "))
	return now.Sub(since).Abs() >= waitLimit, why // a wrong clock may have dated it in the future
}

func clock(t time.Time) string { return t.UTC().Format("15:04 MST") }
