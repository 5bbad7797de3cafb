package fence

import (
	"context"
	"time"

	"roost/appliance/api"
	"roost/appliance/linux/guarded"
)

// trialWait is how long a network trial waits for the site, which may be unreachable.
const trialWait = 30 * time.Second

// trial is the state of a host's network trial.
type trial struct {
	running     bool
	first, last time.Time // times of the requests to begin one
}

func (t trial) isActive() bool { return t.running || time.Since(t.last) < trialWait }

// MayTryNetwork announces a network trial to the site. It reports whether the trial can cut the host off without
// freezing its workloads or getting it fenced.
func (a *Agent) MayTryNetwork() bool {
	names, err := guarded.Registry{Root: a.config.Root}.List()
	a.mu.Lock()
	defer a.mu.Unlock()
	if !a.trial.isActive() {
		a.trial.first = time.Now()
		defer a.loop.Wake()
	}
	a.trial.last = time.Now()
	unguarded := err == nil && len(names) == 0 || a.orders.BootID == ""
	return a.status.Lease == nil && (a.orders.Expected || unguarded) || time.Since(a.trial.first) > trialWait
}

// Report notes whether a network trial is running. It must follow the configuration agent's part of the report.
func (a *Agent) Report(_ context.Context, r *api.Report) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.trial.running = r.NetworkTrial
	return nil
}
