package store

import "time"

// Gather returns how long to wait from now instead of d, so that all such waits end on whole seconds, together: the
// beats of hosts, their open questions, and the rounds of managers. Waking an idle process costs several times as much
// as a small request does, and most of a controller's work is of that size.
//
// The result is less than a second shorter than d. It is at most a tenth of a second longer, so that a wait that ended
// a moment early keeps its turn. Only the phase of the clock counts, so the clock may jump. Less than a second stays as
// it is.
func Gather(now time.Time, d time.Duration) time.Duration {
	if d < time.Second {
		return d
	}
	return now.Add(d + time.Second/10).Truncate(time.Second).Sub(now)
}
