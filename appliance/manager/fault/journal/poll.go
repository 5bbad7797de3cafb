package journal

import (
	"context"
	"errors"
	"time"

	"roost/appliance/api"
)

// IdleTimeout is how long an [Agent]'s connection may be idle before it is probed. It can be long, because the agent
// also detects a broken connection from lost heartbeats.
const IdleTimeout = pollTimeout + 5*time.Second

// errBroken cancels a poll that may never get a response.
var errBroken = errors.New("the connection may be broken")

// Report counts heartbeats. After the first lost one it restarts the poll, because without quorum no orders arrive and
// the agent must still find the remaining controller.
func (a *Agent) Report(context.Context, *api.Report) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.reports++
	if a.reports == 2 && a.cancelPoll != nil {
		a.cancelPoll()
	}
	return nil
}

// Apply restarts the poll after a failover, or if more heartbeats were lost.
func (a *Agent) Apply(_ context.Context, o *api.Orders) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.cancelPoll != nil && (a.reports > 2 || a.epoch != 0 && a.epoch != o.Epoch) {
		a.cancelPoll()
	}
	a.epoch = o.Epoch
	a.reports = 0
	return nil
}

// await makes one long poll for a read request.
func (a *Agent) await(ctx context.Context) (*api.JournalRequest, error) {
	ctx, end := context.WithCancelCause(ctx)
	defer end(nil)
	a.mu.Lock()
	a.cancelPoll = func() { end(errBroken) }
	a.mu.Unlock()
	request, err := a.Site.AwaitJournal(ctx, pollTimeout)
	if err != nil && ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	return request, err
}
