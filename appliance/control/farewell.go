package control

import (
	"context"
	"time"
)

// farewell is how long a controller that is stopped in order keeps the floating address. Without the address, open
// pages and watches would not hear that it leaves. No other controller is elected in so short a time.
const farewell = 250 * time.Millisecond

// lingering returns a part of the active controller that outlives the end of stopped by farewell. When the controller
// loses its lead, the part ends at once.
func lingering(stopped context.Context, run func(context.Context) error) func(context.Context) error {
	return func(active context.Context) error {
		ctx, end := context.WithCancel(context.WithoutCancel(active))
		defer end()
		defer context.AfterFunc(active, func() {
			if stopped.Err() != nil {
				time.AfterFunc(farewell, end)
			} else {
				end()
			}
		})()
		return run(ctx)
	}
}
