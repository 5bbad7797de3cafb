// Package sleep provides a sleep that a context can interrupt, the backoff of retries, and aligned periodic wakeups.
package sleep

import (
	"context"
	"time"
)

// For waits for d or until ctx is done, and reports whether all of d has passed.
func For(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-ctx.Done():
		return false
	case <-timer.C:
		return true
	}
}
