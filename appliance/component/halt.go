package component

import (
	"context"

	"roost/appliance/spec"
)

// Halter is a [Drainable] whose forced Drain would delete workloads, and that can stop them in place instead.
type Halter interface {
	// Halt stops the workloads of this host, so that they start again with its next boot. It is called every second
	// until then, and the component's steps no longer run.
	Halt(ctx context.Context) error
}

// Halt stops the workloads of all configured components for a shutdown of the site, and returns those that remain.
// [Agent.Halted] must be true by then.
func (a *Agent) Halt(ctx context.Context) []string {
	a.halting.Do(func() { // a step in progress could start them again
		a.mu.Lock()
		defer a.mu.Unlock()
		a.interrupt()
	})
	return a.drainEach(ctx, func(ctx context.Context, d Drainable, config *spec.Config) ([]string, error) {
		if h, ok := d.(Halter); ok {
			return nil, h.Halt(ctx)
		}
		return d.Drain(ctx, config, true)
	})
}

func (a *Agent) isHalted(c Component) bool {
	_, ok := c.(Halter)
	return ok && a.Halted != nil && a.Halted()
}
