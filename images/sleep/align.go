package sleep

import (
	"context"
	"time"
)

// Aligned is like [For], but ends on a full second; see [AlignToSecond]. Loops that run on an idle host use it.
func Aligned(ctx context.Context, d time.Duration) bool {
	return For(ctx, AlignToSecond(time.Now(), d))
}

// AlignToSecond adjusts a delay d so that it ends on a full second. Heartbeats, long polls and reconcile loops then
// wake the process together. Waking an idle process costs several times as much as a small request, and most of a
// controller's work is small.
//
// The result is less than a second shorter than d. It is at most a tenth of a second longer, so that a timer that
// fired slightly early keeps its phase. Only the phase of the clock matters, so the clock may jump. A delay of less
// than a second is returned unchanged.
func AlignToSecond(now time.Time, d time.Duration) time.Duration {
	if d < time.Second {
		return d
	}
	return now.Add(d + time.Second/10).Truncate(time.Second).Sub(now)
}
