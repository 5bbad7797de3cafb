package fault

import (
	"time"

	"roost/appliance/api"
)

// skew is how far the clocks of two controllers may differ before a stored time counts as one of the future.
const skew = time.Minute

// rewind replaces the times of the future in an alarm, left by a clock that was set back since, with now. A shelf keeps
// its length. Raised stays, because receivers identify an occurrence by it; see [api.Alarm.Began].
func rewind(a *api.Alarm, now time.Time) {
	if s := a.Shelved; s != nil && s.Time.After(now) {
		s.Time, s.Until = now, now.Add(s.Until.Sub(s.Time))
	}
	times := []*time.Time{&a.Changed, &a.Quiet, &a.Cleared}
	if a.Acknowledged != nil {
		times = append(times, &a.Acknowledged.Time)
	}
	for _, at := range times {
		if at.After(now) {
			*at = now
		}
	}
}

// isFuture reports whether rewind has something to correct.
func isFuture(a *api.Alarm, now time.Time) bool {
	limit := now.Add(skew)
	return a.Changed.After(limit) || a.Quiet.After(limit) || a.Cleared.After(limit) ||
		a.Acknowledged != nil && a.Acknowledged.Time.After(limit) || a.Shelved != nil && a.Shelved.Time.After(limit)
}

// shelvedFor returns how long an alarm remains shelved; forever if it is not shelved.
func shelvedFor(a *api.Alarm, now time.Time) time.Duration {
	if a.Shelved == nil {
		return forever
	}
	return a.Shelved.Until.Sub(now)
}
