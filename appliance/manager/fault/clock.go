package fault

import (
	"time"

	"roost/appliance/api"
)

// skew is the tolerated difference between controller clocks. A stored time further ahead is treated as in the future.
const skew = time.Minute

// rewind resets to now the future times that remain in an alarm after the clock was set back. The shelving duration is
// preserved. Raised is unchanged, because receivers identify an occurrence by it; see [api.Alarm.Began].
func rewind(a *api.Alarm, now time.Time) {
	if s := a.Shelved; s != nil && s.Time.After(now) {
		s.Until = now.Add(s.Until.Sub(s.Time))
		s.Time = now
	}
	times := []*time.Time{&a.Changed, &a.QuietSince, &a.Cleared}
	if a.Acknowledged != nil {
		times = append(times, &a.Acknowledged.Time)
	}
	for _, at := range times {
		if at.After(now) {
			*at = now
		}
	}
}

// isFuture reports whether the alarm has a time that rewind must correct.
func isFuture(a *api.Alarm, now time.Time) bool {
	limit := now.Add(skew)
	return a.Changed.After(limit) || a.QuietSince.After(limit) || a.Cleared.After(limit) ||
		a.Acknowledged != nil && a.Acknowledged.Time.After(limit) || a.Shelved != nil && a.Shelved.Time.After(limit)
}

// shelvedFor returns how long an alarm remains shelved; forever if it is not shelved.
func shelvedFor(a *api.Alarm, now time.Time) time.Duration {
	if a.Shelved == nil {
		return forever
	}
	return a.Shelved.Until.Sub(now)
}
