package control

import (
	"context"

	"golang.org/x/sync/errgroup"

	"roost/appliance/api/poll"
	"roost/appliance/operation"
	"roost/appliance/server"
)

// module is everything that one manager contributes to a control plane. Each field is optional.
type module struct {
	routes server.Routes
	topic  poll.Topic // reset at the start and the end of each epoch

	// These appear in /v1/operations.
	operations []operation.Source
	machines   []operation.Machine // for a manager that forgets its operations when they end

	// These run only on the active controller.
	loops []loop
	run   func(context.Context) error // until its context ends; an error stops the control plane

	// These run on every controller.
	localLoops []loop
	runLocal   func(context.Context) error // like run
}

// routesOnly returns a module whose manager serves requests, but does not run.
func (m module) routesOnly() module { return module{routes: m.routes} }

// runActive runs the modules for one epoch, until ctx ends or one of them fails. runLoop runs one loop.
func runActive(ctx context.Context, modules []module, epoch int64, runLoop func(context.Context, loop)) error {
	for _, m := range modules {
		m.resetTopic(epoch)
	}
	group, ctx := errgroup.WithContext(ctx)
	for _, m := range modules {
		for _, l := range m.loops {
			if l.takeOver != nil {
				l.takeOver()
			}
			group.Go(func() error {
				runLoop(ctx, l)
				return nil
			})
		}
	}
	for _, m := range modules { // after every takeOver
		group.Go(func() error { return m.runEpoch(ctx) })
	}
	return group.Wait()
}

// runEpoch calls run, and resets the topic at the end of the epoch. It does not wait for other modules, because hosts
// turn to the next active controller only when their open requests have ended.
func (m module) runEpoch(ctx context.Context) error {
	defer m.resetTopic(0)
	if m.run != nil {
		if err := m.run(ctx); err != nil {
			return err
		}
	}
	<-ctx.Done()
	return nil
}

func (m module) resetTopic(epoch int64) {
	if m.topic.Name != "" {
		m.topic.Reset(epoch)
	}
}
