package component

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/images/sleep"
)

// Step is one condition that a component needs on a host, and the action that establishes it.
type Step struct {
	Name string // one or two words, shown to operators

	// Check returns nil if the condition holds, otherwise the reason. It inspects the machine on every call.
	Check func(context.Context) error
	// Apply establishes the condition. It must be idempotent, also after a crash halfway. It is nil if the step only
	// waits.
	Apply func(context.Context) error
	// Limit is the timeout for the condition to hold after Apply; 30 s when zero.
	Limit time.Duration

	// Permanent means that a failure needs operator action. It is reported at once, even during startup.
	Permanent bool

	// Parallel replaces Check and Apply with sequences of steps that run concurrently. All of them must succeed.
	Parallel [][]Step

	// Serves reports whether the component is serving although the condition does not hold; nil means it is not.
	Serves func(context.Context) bool
}

// Always is the Serves function of a step that the component can serve without.
func Always(context.Context) bool { return true }

// Impossible returns a step that always fails with cause.
func Impossible(name string, cause error) Step {
	fail := func(context.Context) error { return cause }
	return Step{Name: name, Check: fail, Apply: fail, Permanent: !errors.Is(cause, ErrNoAddress)}
}

// Component is one component on this host.
type Component interface {
	// Name returns the name of the component in the image and in the API.
	Name() string
	// Wanted reports whether this host should run it.
	Wanted(*spec.Config) bool
	// Steps returns the steps to bring the component up, or to uninstall it if it is not wanted.
	Steps(*spec.Config) []Step
}

const (
	stepTimeout     = 30 * time.Second
	minPollInterval = 50 * time.Millisecond // interval after Apply; doubles with each poll
	maxPollInterval = time.Second
)

var errTimeout = errors.New("timed out")

type progressKey struct{}

// ReportProgress replaces the reason that the host's status shows for a step. ctx is that of its Apply.
func ReportProgress(ctx context.Context, text string) {
	if report, ok := ctx.Value(progressKey{}).(func(error)); ok {
		report(errors.New(text))
	}
}

// runSteps runs the steps in order and stops at the first failure. It reports each step that it has to apply.
func runSteps(ctx context.Context, steps []Step, report func(n int, cause error)) (n int, err error) {
	for n, step := range steps {
		if step.Parallel != nil {
			if err := runParallel(ctx, step.Parallel, func(cause error) { report(n, cause) }); err != nil {
				return n, err
			}
			continue
		}
		err := step.Check(ctx)
		if err == nil {
			continue
		}
		if ctx.Err() != nil {
			return n, ctx.Err()
		}
		report(n, err)
		if step.Apply != nil {
			progress := func(cause error) { report(n, cause) }
			if err := step.Apply(context.WithValue(ctx, progressKey{}, progress)); err != nil {
				return n, err
			}
		}
		if err := await(ctx, step, func(cause error) { report(n, cause) }); err != nil {
			return n, err
		}
	}
	return len(steps), nil
}

// runParallel runs sequences of steps concurrently and reports the one that progressed last. It waits for all of them
// and returns the first error in list order.
func runParallel(ctx context.Context, lanes [][]Step, report func(error)) error {
	var mu sync.Mutex // serializes calls of report
	var group errgroup.Group
	errs := make([]error, len(lanes))
	for i, lane := range lanes {
		group.Go(func() error {
			n, err := runSteps(ctx, lane, func(n int, cause error) {
				mu.Lock()
				defer mu.Unlock()
				report(fmt.Errorf("%s: %w", lane[n].Name, cause))
			})
			if err != nil && ctx.Err() == nil {
				errs[i] = fmt.Errorf("%s: %w", lane[n].Name, err)
			}
			return nil
		})
	}
	_ = group.Wait() // the lanes' errors are in errs
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return cmp.Or(errs...)
}

// await polls a step with exponential backoff until its condition holds or it times out.
func await(ctx context.Context, step Step, report func(error)) error {
	limit := step.Limit
	if limit == 0 {
		limit = stepTimeout
	}
	within, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	last := ""
	backoff := sleep.Backoff{First: minPollInterval, Max: maxPollInterval}
	for retries := 0; ; retries++ {
		err := step.Check(within)
		if err == nil {
			return nil
		}
		if within.Err() == nil || last == "" {
			last = err.Error()
			report(err)
		}
		if !backoff.Wait(within, retries) {
			if ctx.Err() != nil {
				return ctx.Err()
			}
			return fmt.Errorf("%w after %s: %s", errTimeout, limit, last)
		}
	}
}

// position is the progress of a run through a component's steps.
type position struct {
	steps  []Step
	n      int   // index of the current step
	cause  error // why the step's condition does not hold
	failed bool  // the step failed
	serves bool  // the component is serving nevertheless
}

// progress returns the status of a component at a position. A failed component stays failed until all steps succeed: a
// retry is not yet a recovery.
func progress(old api.Component, at position, now time.Time) api.Component {
	next := api.Component{Name: old.Name, State: api.Ready, Done: at.n, Steps: len(at.steps), Since: old.Since}
	if at.n < len(at.steps) {
		next.State = api.Starting
		next.Step = at.steps[at.n].Name
		next.Serving = at.serves
		if at.failed || old.State == api.Failed {
			next.State = api.Failed
		}
		if at.cause != nil {
			next.Reason = at.cause.Error()
			if api.CodeAwaitsRestore.In(at.cause) {
				next.ReasonCode = api.CodeAwaitsRestore
			}
		}
	}
	if next.State != old.State {
		next.Since = now
	}
	return next
}
