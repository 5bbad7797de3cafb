package journal

import (
	"context"
	"errors"
	"time"

	"roost/appliance/api"
)

// Silence is how long the connection of an [Agent] may be silent before it is probed. It can be long, because the
// agent follows the host's reports: they show when the connection may be broken.
const Silence = poll + 5*time.Second

// errBroken ends a question that may never be answered.
var errBroken = errors.New("the connection may be broken")

// Report counts the host's reports, and adds nothing to them. After the first that was lost it has the question asked
// anew: without quorum no orders come, and the controller that remains must still be found.
func (a *Agent) Report(context.Context, *api.Report) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.reports++; a.reports == 2 && a.leave != nil {
		a.leave()
	}
	return nil
}

// Apply has the question asked anew when another controller has taken over, or when further reports were lost.
func (a *Agent) Apply(_ context.Context, o *api.Orders) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.leave != nil && (a.reports > 2 || a.epoch != 0 && a.epoch != o.Epoch) {
		a.leave()
	}
	a.epoch, a.reports = o.Epoch, 0
	return nil
}

// await asks the site who wants to read.
func (a *Agent) await(ctx context.Context) (*api.JournalRequest, error) {
	ctx, end := context.WithCancelCause(ctx)
	defer end(nil)
	a.mu.Lock()
	a.leave = func() { end(errBroken) }
	a.mu.Unlock()
	request, err := a.Site.AwaitJournal(ctx, poll)
	if err != nil && ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	return request, err
}
