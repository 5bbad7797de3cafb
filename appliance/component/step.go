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
	"roost/appliance/linux"
	"roost/appliance/spec"
)

// Step is one condition of a component's work on a host, and the way to establish it.
type Step struct {
	Name string // one or two words, for people

	// Check returns nil if the condition holds, otherwise the reason. It inspects the machine on every call.
	Check func(context.Context) error
	// Apply establishes the condition. It may run again at any time, also after a crash halfway. Nil if the condition
	// comes about by itself.
	Apply func(context.Context) error
	// Limit is the time that the condition may take after Apply; 30 s when zero.
	Limit time.Duration

	// Permanent says that a failure needs a person. It counts at once, also while the component starts.
	Permanent bool

	// Parallel replaces Check and Apply: sequences of steps that run side by side. The condition is that all of them
	// hold.
	Parallel [][]Step

	// Serves reports whether the component works although the condition does not hold; nil: it does not.
	Serves func(context.Context) bool
}

// Always is the Serves of a step that the component works without.
func Always(context.Context) bool { return true }

// Impossible is a step that always fails, because of why.
func Impossible(name string, why error) Step {
	fail := func(context.Context) error { return why }
	return Step{Name: name, Check: fail, Apply: fail, Permanent: !errors.Is(why, ErrNoAddress)}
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
	stepLimit = 30 * time.Second
	firstLook = 50 * time.Millisecond // after Make; doubled from look to look
	lastLook  = time.Second
)

var errTimeout = errors.New("timed out")

// walk runs the steps in order and stops at the first that fails. It tells about each step that it has to apply.
func walk(ctx context.Context, steps []Step, tell func(n int, why error)) (n int, err error) {
	for n, step := range steps {
		if step.Parallel != nil {
			if err := together(ctx, step.Parallel, func(why error) { tell(n, why) }); err != nil {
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
		tell(n, err)
		if step.Apply != nil {
			if err := step.Apply(ctx); err != nil {
				return n, err
			}
		}
		if err := await(ctx, step, func(why error) { tell(n, why) }); err != nil {
			return n, err
		}
	}
	return len(steps), nil
}

// together walks sequences of steps in parallel and tells about the one that moved last. It returns when all have
// ended, with the error of the first in the list that failed.
func together(ctx context.Context, lanes [][]Step, tell func(error)) error {
	var mu sync.Mutex // one tells at a time
	var group errgroup.Group
	errs := make([]error, len(lanes))
	for i, lane := range lanes {
		group.Go(func() error {
			n, err := walk(ctx, lane, func(n int, why error) {
				mu.Lock()
				defer mu.Unlock()
				tell(fmt.Errorf("%s: %w", lane[n].Name, why))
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

// await checks a step, with increasing pauses, until it holds or its time is up.
func await(ctx context.Context, step Step, tell func(error)) error {
	limit := step.Limit
	if limit == 0 {
		limit = stepLimit
	}
	within, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	last := ""
	for pause := firstLook; ; pause = min(2*pause, lastLook) {
		err := step.Check(within)
		if err == nil {
			return nil
		}
		if within.Err() == nil || last == "" {
			last = err.Error()
			tell(err)
		}
		if !linux.Sleep(within, pause) {
			if ctx.Err() != nil {
				return ctx.Err()
			}
			return fmt.Errorf("%w after %s: %s", errTimeout, limit, last)
		}
	}
}

// place is the position of a walk.
type place struct {
	steps  []Step
	n      int   // index of the current step
	why    error // the step does not hold
	failed bool  // the step failed
	serves bool  // the component works nevertheless
}

// progress returns the state of a component at a place. A failed component stays failed until all steps hold: a retry
// is not an improvement yet.
func progress(old api.Component, at place, now time.Time) api.Component {
	next := api.Component{Name: old.Name, State: api.Ready, Done: at.n, Steps: len(at.steps), Since: old.Since}
	if at.n < len(at.steps) {
		next.State, next.Step, next.Serves = api.Starting, at.steps[at.n].Name, at.serves
		if at.failed || old.State == api.Failed {
			next.State = api.Failed
		}
		if at.why != nil {
			next.Reason = at.why.Error()
		}
	}
	if next.State != old.State {
		next.Since = now
	}
	return next
}
