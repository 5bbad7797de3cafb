package component

import (
	"errors"
	"time"

	"roost/appliance/spec"
)

// startGracePeriod is how long a step of a planned start is retried before its errors count as a failure. At boot, for
// example, the control plane that issues certificates starts at the same time as the components.
const startGracePeriod = 2 * time.Minute

// start tracks a planned start of a component: after the daemon started, the configuration changed, or an input of a
// unit was renewed. The component's health checks pause until it is done, and while it is changing: a component that
// keeps serving may still restart the units that they check.
type start struct {
	config *spec.Config
	step   int       // highest step index reached
	since  time.Time // time when it was reached
	done   bool      // the component became ready, is serving, or failed
	failed bool      // the component has not been ready since it failed, so a retry is not a new start

	ready    bool // the component is ready
	changing bool // the component was ready before this start, and has neither become ready again nor failed
}

// advance returns the start's state at a new position, and whether the component has failed there.
func (s start) advance(config *spec.Config, at position, now time.Time) (next start, failed bool) {
	if s.config != config || s.done && !s.failed && errors.Is(at.cause, ErrOutdated) {
		s = start{config: config, step: at.n, since: now, changing: s.ready || s.changing}
	}
	if at.n > s.step {
		s.step = at.n
		s.since = now
	}
	failed = at.failed &&
		(s.done || at.steps[at.n].Permanent || errors.Is(at.cause, errTimeout) || now.Sub(s.since) >= startGracePeriod)
	s.done = s.done || failed || at.serves || at.n == len(at.steps)
	s.failed = (s.failed || failed) && at.n < len(at.steps)
	s.ready = at.n == len(at.steps)
	s.changing = s.changing && !s.ready && !failed
	return s, failed
}
