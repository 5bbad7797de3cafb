package component

import (
	"errors"
	"time"

	"roost/appliance/spec"
)

// startLimit is how long a step of a planned start is retried before its errors count. At boot, for example, the
// control plane that issues certificates starts at the same time as the components.
const startLimit = 2 * time.Minute

// start is a planned start of a component: after the daemon started, the configuration changed, or an input of a unit
// was renewed. The component's checks pause until it is over.
type start struct {
	config *spec.Config
	step   int       // the furthest that was reached
	since  time.Time // when it was reached
	over   bool      // the component became ready, serves, or has failed
	failed bool      // it has not been ready since it failed, so a retry is no new start
}

// advance returns the start after a walk has reached a place, and whether the component has failed there.
func (s start) advance(config *spec.Config, at place, now time.Time) (next start, failed bool) {
	if s.config != config || s.over && !s.failed && errors.Is(at.why, ErrOutdated) {
		s = start{config: config, step: at.n, since: now}
	}
	if at.n > s.step {
		s.step, s.since = at.n, now
	}
	failed = at.failed &&
		(s.over || at.steps[at.n].Permanent || errors.Is(at.why, errTimeout) || now.Sub(s.since) >= startLimit)
	s.over = s.over || failed || at.serves || at.n == len(at.steps)
	s.failed = (s.failed || failed) && at.n < len(at.steps)
	return s, failed
}
