package host

import (
	"context"
	"errors"
	"log/slog"
	"reflect"
	"time"

	"roost/appliance/api"
	"roost/appliance/client"
	"roost/appliance/linux"
	"roost/appliance/spec"
	"roost/appliance/trust"
)

// Part is a manager's half on a host. It exchanges data with its half on the site through reports and the orders that
// answer them.
type Part interface {
	// Report fills in this part's fields of the report. After an error, no report is sent.
	Report(ctx context.Context, r *api.Report) error
	// Apply acts on this part's fields of the orders, which may arrive any number of times, and returns soon.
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
	Beat     time.Duration // interval of reports until the site sets another; 5 s when zero
	Alive    func()        // called before every report, for a watchdog; may be nil
	Epochs   *Epochs       // nil: every controller is obeyed
	Log      *slog.Logger

	// what the host tells a restored site that does not know it; nil: it does not ask to be taken back
	Identity *trust.Identity
	Config   func() (*spec.Config, error) // the committed one

	reported *api.Inventory
}

const (
	// factsLimit is how long the parts, including health gates, may take to report. It is shorter than the silence
	// after which a host is offline: a gate that hangs for longer counts as failed, and the host still gets its orders.
	factsLimit    = 20 * time.Second
	exchangeLimit = 30 * time.Second
	shortestBeat  = 50 * time.Millisecond
	usualBeat     = 5 * time.Second
	// secondTry follows the first report that gets no answer: its connection may have led to a controller that is gone.
	secondTry = 250 * time.Millisecond
)

// Run sends heartbeats until ctx ends. If the site is unreachable, the host continues to work as configured.
func (a *Agent) Run(ctx context.Context) error {
	if a.Beat == 0 {
		a.Beat = usualBeat
	}
	silent, waits := false, false
	for {
		if a.Alive != nil {
			a.Alive()
		}
		next, err := a.beat(ctx)
		for _, part := range a.Parts {
			if r, ok := part.(Reviewer); ok {
				r.Review(ctx)
			}
		}
		switch {
		case ctx.Err() != nil:
			return nil
		case err != nil && (!silent || !waits && errors.Is(err, errWaits)): // the latter tells people what to do
			a.Log.Warn("cannot report to the controller", "error", err)
		case err == nil && silent:
			a.Log.Info("reports to the controller again")
		}
		if !silent && errors.As(err, &unanswered{}) {
			next = min(next, secondTry)
		}
		silent, waits = err != nil, errors.Is(err, errWaits)
		if !linux.Sleep(ctx, next) {
			return nil
		}
	}
}

// unanswered is why a report got no answer.
type unanswered struct{ error }

func (u unanswered) Unwrap() error { return u.error }

// beat sends one report and applies the answer. It returns the time until the next report.
func (a *Agent) beat(ctx context.Context) (next time.Duration, err error) {
	report, err := a.report(ctx)
	if err != nil {
		return a.Beat, err
	}
	inventory, err := a.Hardware()
	if err != nil {
		return a.Beat, err
	}
	if !reflect.DeepEqual(inventory, a.reported) {
		report.Inventory = inventory
	}
	ctx, cancel := context.WithTimeout(ctx, exchangeLimit)
	defer cancel()
	report.Time = time.Now().UTC()
	orders, err := a.Site.Report(ctx, *report)
	if answer := (*api.Problem)(nil); err != nil && !errors.As(err, &answer) {
		return a.Beat, unanswered{err}
	}
	if api.Conflict.In(err) {
		a.reported = nil // another machine runs as this host, and the site tells them apart by their hardware
	}
	if api.Gone.In(err) {
		err = a.comeBack(ctx, report, inventory, err)
	}
	if err != nil {
		return a.Beat, err
	}
	if err := a.Epochs.accept(orders.Epoch); err != nil {
		if errors.Is(err, errStaleEpoch) {
			a.Site.TryNextController()
			err = unanswered{err}
		}
		return a.Beat, err
	}
	a.reported = inventory
	next = max(time.Duration(orders.Beat)*time.Millisecond, shortestBeat)
	for _, part := range a.Parts { // a failed part does not keep others from applying theirs
		err = errors.Join(err, part.Apply(ctx, orders))
	}
	return next, err
}

func (a *Agent) report(ctx context.Context) (*api.Report, error) {
	ctx, cancel := context.WithTimeout(ctx, factsLimit)
	defer cancel()
	report := &api.Report{Schema: 1, Phase: api.InService}
	for _, part := range a.Parts {
		if err := part.Report(ctx, report); err != nil {
			return nil, err
		}
	}
	return report, nil
}
