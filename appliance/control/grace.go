package control

import (
	"context"
	"time"
)

// gracePeriod is how long a controller keeps the virtual IP during a graceful shutdown. Without the address, it could
// not notify open pages and watches that it is stopping. The period is too short for another controller to be elected.
const gracePeriod = 250 * time.Millisecond

// withGracePeriod wraps a task of the active controller, so that it runs for gracePeriod longer after stopped is
// canceled. If the controller loses leadership instead, the task stops immediately.
func withGracePeriod(stopped context.Context, run func(context.Context) error) func(context.Context) error {
	return func(active context.Context) error {
		ctx, cancel := context.WithCancel(context.WithoutCancel(active))
		defer cancel()
		defer context.AfterFunc(active, func() {
			if stopped.Err() != nil {
				time.AfterFunc(gracePeriod, cancel)
			} else {
				cancel()
			}
		})()
		return run(ctx)
	}
}
