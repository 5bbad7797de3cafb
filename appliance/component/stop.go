package component

import (
	"context"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/images/sleep"
)

// Stoppable is a component that can describe the effects of a restart of this host. Other components never delay one.
//
// Stop is called twice a minute and before every planned restart, and its result is stored when it changes. It must
// therefore be cheap, and return the same text while nothing changes. Reasons to wait must be transient.
type Stoppable interface {
	Stop(ctx context.Context, config *spec.Config) (api.RestartImpact, error)
}

// StopChecker is a [Stoppable] whose Stop uses cached state.
type StopChecker interface {
	// CheckStop is like Stop, with the current state. It replaces Stop before a planned restart.
	CheckStop(ctx context.Context, config *spec.Config) (api.RestartImpact, error)
}

const (
	stopInterval     = 30 * time.Second // pause between two rounds of calls
	blockedInterval  = 10 * time.Second // likewise while there are blockers, because an update waits for their end
	stopTimeout      = 10 * time.Second // timeout for one call
	checkStopTimeout = time.Minute      // timeout for one call of a StopChecker, to which a timeout is a blocker
)

// Stop returns the effects of a restart of this host, at most half a minute old. Before the first round they do not
// include components.
func (a *Agent) Stop() *api.RestartImpact {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.stop == nil {
		return &a.Host
	}
	return a.stop
}

// AskStop queries all configured components in parallel for the current effects of a restart. An unresponsive
// component does not delay the restart: it may be the reason for it.
func (a *Agent) AskStop(ctx context.Context) api.RestartImpact { return a.queryStop(ctx, true) }

func (a *Agent) queryStop(ctx context.Context, current bool) api.RestartImpact {
	config, _ := a.current()
	results := make([]api.RestartImpact, len(a.Components))
	var group sync.WaitGroup
	for i, c := range a.Components {
		s, ok := c.(Stoppable)
		if !ok || config == nil || !c.Wanted(config) {
			continue
		}
		group.Go(func() {
			stop := s.Stop
			timeout := stopTimeout
			if checker, ok := c.(StopChecker); ok {
				timeout = checkStopTimeout
				if current {
					stop = checker.CheckStop
				}
			}
			ctx, cancel := context.WithTimeout(ctx, timeout)
			defer cancel()
			result, err := stop(ctx, config)
			if err != nil {
				a.Log.Debug("cannot determine effects of a restart", "component", c.Name(), "error", err)
				stops := c.Name() + " (not responding, so its workloads are unknown)"
				result = api.RestartImpact{Stops: []string{stops}}
			}
			results[i] = result
		})
	}
	group.Wait()
	ctx, cancel := context.WithTimeout(ctx, stopTimeout)
	defer cancel()
	var all api.RestartImpact
	if a.HostApplies == nil || a.HostApplies(ctx) {
		all = a.Host
	}
	for _, result := range results {
		all = all.Add(result)
	}
	return all
}

// watchStop refreshes the result of [Agent.Stop] until ctx is canceled.
func (a *Agent) watchStop(ctx context.Context) {
	for {
		result := a.queryStop(ctx, false)
		if ctx.Err() != nil {
			return
		}
		a.mu.Lock()
		a.stop = &result
		a.mu.Unlock()
		interval := stopInterval
		if len(result.Blockers) > 0 {
			interval = blockedInterval
		}
		if !sleep.For(ctx, interval) {
			return
		}
	}
}
