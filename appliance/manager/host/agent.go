package host

import (
	"context"
	"errors"
	"log/slog"
	"reflect"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/client"
	"roost/appliance/spec"
	"roost/appliance/trust"
	"roost/images"
	"roost/images/sleep"
)

// Part is the host side of a manager. It exchanges data with the site side through reports and the orders that answer
// them.
type Part interface {
	// Report fills in this part's fields of the report. After an error, no report is sent.
	Report(ctx context.Context, r *api.Report) error
	// Apply acts on this part's fields of the orders. It must be idempotent and return quickly.
	Apply(ctx context.Context, o *api.Orders) error
}

// Facts is a [Part] that only reports and applies nothing.
type Facts func(context.Context, *api.Report) error

// Report calls f.
func (f Facts) Report(ctx context.Context, r *api.Report) error { return f(ctx, r) }

// Apply does nothing.
func (f Facts) Apply(context.Context, *api.Orders) error { return nil }

// Files stores small files so that they survive a power loss; *durable.Dir implements it.
type Files interface {
	Read(name string) ([]byte, error)
	Write(name string, b []byte) error
}

// Reviewer is a [Part] that also has to act while the site is unreachable.
type Reviewer interface {
	// Review is called after every attempt to report, whether the site answered or not.
	Review(ctx context.Context)
}

// Agent sends a host's heartbeats: it collects the reports of all parts, and passes the site's orders to each.
type Agent struct {
	Site     *client.Client
	Parts    []Part
	Hardware func() (*api.Inventory, error)
	Interval time.Duration // heartbeat interval until the site sets another; 5 s if zero
	Alive    func()        // called before every report, for a watchdog; may be nil
	Epochs   *Epochs       // nil: accept orders from every controller
	Log      *slog.Logger

	// Identity and Config are needed to request readmission to a restored site. If either is nil, the host does not
	// request it.
	Identity *trust.Identity
	Config   func() (*spec.Config, error) // returns the committed configuration
	// Forgotten, if set, is called after each report that the site refuses because it has drained the host for a reset.
	Forgotten func()

	reported *api.Inventory
}

const (
	// collectTimeout is how long the parts, including health gates, may take to report. It is shorter than the time
	// after which a host is offline: a gate that hangs counts as failed, and the host still gets its orders.
	collectTimeout  = 20 * time.Second
	exchangeTimeout = 30 * time.Second
	minInterval     = 50 * time.Millisecond
	defaultInterval = 5 * time.Second
	// quickRetry is the delay after the first unanswered report, whose connection may have been to a failed
	// controller.
	quickRetry = 250 * time.Millisecond
)

// Run sends heartbeats until ctx ends. If the site is unreachable, the host continues to work as configured.
func (a *Agent) Run(ctx context.Context) error {
	if a.Interval == 0 {
		a.Interval = defaultInterval
	}
	failing := false
	waiting := false
	for {
		if a.Alive != nil {
			a.Alive()
		}
		next, err := a.heartbeat(ctx)
		for _, part := range a.Parts {
			if r, ok := part.(Reviewer); ok {
				r.Review(ctx)
			}
		}
		switch {
		case ctx.Err() != nil:
			return nil
		// the latter names the operator's next step
		case err != nil && (!failing || !waiting && errors.Is(err, errAwaitingReadmission)):
			a.Log.Warn("cannot report to the controller", "error", err)
		case err == nil && failing:
			a.Log.Info("reporting to the controller again")
		}
		if !failing && errors.As(err, &unanswered{}) {
			next = min(next, quickRetry)
		}
		failing = err != nil
		waiting = errors.Is(err, errAwaitingReadmission)
		if !sleep.For(ctx, next) {
			return nil
		}
	}
}

// unanswered wraps the error of a report that got no response.
type unanswered struct{ error }

func (u unanswered) Unwrap() error { return u.error }

// heartbeat sends one report and applies the response. It returns the time until the next report.
func (a *Agent) heartbeat(ctx context.Context) (next time.Duration, err error) {
	report, err := a.report(ctx)
	if err != nil {
		return a.Interval, err
	}
	inventory, err := a.Hardware()
	if err != nil {
		return a.Interval, err
	}
	if !reflect.DeepEqual(inventory, a.reported) {
		report.Inventory = inventory
	}
	ctx, cancel := context.WithTimeout(ctx, exchangeTimeout)
	defer cancel()
	report.Time = time.Now().UTC()
	orders, err := a.Site.Report(ctx, *report)
	if answer := (*api.Problem)(nil); err != nil && !errors.As(err, &answer) {
		return a.Interval, unanswered{err}
	}
	if api.Conflict.In(err) {
		a.reported = nil // another machine runs as this host, and the site distinguishes them by hardware
	}
	if api.Gone.In(err) {
		err = a.requestReadmission(ctx, report, inventory, err)
	}
	if err != nil {
		return a.Interval, err
	}
	if err := a.Epochs.accept(orders.Epoch); err != nil {
		if errors.Is(err, errStaleEpoch) {
			a.Site.TryNextController()
			err = unanswered{err}
		}
		return a.Interval, err
	}
	a.reported = inventory
	next = max(time.Duration(orders.HeartbeatMillis)*time.Millisecond, minInterval)
	for _, part := range a.Parts { // a failed part does not keep others from applying theirs
		err = errors.Join(err, part.Apply(ctx, orders))
	}
	return next, err
}

func (a *Agent) report(ctx context.Context) (*api.Report, error) {
	ctx, cancel := context.WithTimeout(ctx, collectTimeout)
	defer cancel()
	report := &api.Report{
		Schema: 1, Phase: api.InService, Level: images.CurrentLevel, Supports: strings.Fields(api.Release04Features),
	}
	for _, part := range a.Parts {
		if err := part.Report(ctx, report); err != nil {
			return nil, err
		}
	}
	return report, nil
}
