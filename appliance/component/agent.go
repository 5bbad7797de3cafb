package component

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/images/sleep"
)

// Agent starts the components of this host and keeps them running. Each has its own reconcile loop, so a failed
// component does not block the others. A component that depends on another waits for it in a step.
type Agent struct {
	Components  []Component
	Image       []string                   // names of the components in the running release
	Interval    time.Duration              // resync interval of a ready component; 10 s when zero
	Backoff     time.Duration              // first retry delay, doubled up to Interval; 1 s when zero
	Host        api.RestartImpact          // effects of a restart other than those on components
	HostApplies func(context.Context) bool // reports whether Host currently applies; nil: always
	Now         func() time.Time
	Log         *slog.Logger

	// Reconcile receives the complete set of current conditions of one source. If nil, health checks do not run.
	Reconcile func(source string, conditions []api.Condition)
	// Expect registers a source that will report once its component is up. It may be nil.
	Expect func(source string)

	ID, Node string // ID and name of this host, for alarms

	// Halted reports whether the site is shutting down, so that the steps of a [Halter] must not run. It may be nil.
	Halted  func() bool
	halting sync.Once

	Placement func() *api.Placement // returns the current one; may be nil
	reached   sync.Map              // by component, the last placement with which all its steps succeeded

	mu     sync.Mutex // guards the fields below
	config *spec.Config
	wake   chan struct{} // closed and replaced with each new configuration
	state  map[string]api.Component
	starts map[string]start   // the last planned start of each component
	stop   *api.RestartImpact // cached effects of a restart

	unplaced error // why the placement is unknown; nil if it is known
}

// Configure replaces the configuration. Steps in progress for the previous one are canceled.
func (a *Agent) Configure(config *spec.Config) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.config = config
	a.interrupt()
}

// interrupt cancels the steps in progress and starts them again. The caller holds mu.
func (a *Agent) interrupt() {
	if a.wake != nil {
		close(a.wake)
	}
	a.wake = make(chan struct{})
}

// Status returns the state of the configured components.
func (a *Agent) Status() []api.Component {
	a.mu.Lock()
	defer a.mu.Unlock()
	var list []api.Component
	for _, c := range a.Components {
		if state, ok := a.state[c.Name()]; ok {
			list = append(list, state)
		}
	}
	return list
}

// Ready returns nil if the named component is ready, or not configured for this host, otherwise the reason. Health
// gates call it.
func (a *Agent) Ready(name string) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	i := slices.IndexFunc(a.Components, func(c Component) bool { return c.Name() == name })
	if i < 0 {
		return fmt.Errorf("this release has no component %s", name)
	}
	if a.config == nil || !a.Components[i].Wanted(a.config) {
		return nil
	}
	state, ok := a.state[name]
	switch {
	case !ok:
		return api.CodeNotStarted.Errorf("%s has not started yet", name) // frozen: release 0.4 compares it
	case state.State != api.Ready:
		return fmt.Errorf("%s is %s at step %s: %s", name, state.State, state.Step, state.Reason)
	}
	return nil
}

// Serves reports whether the named component is serving although it is not ready.
func (a *Agent) Serves(name string) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.state[name].Serving
}

// Run reconciles the components and runs their health checks until ctx is canceled.
func (a *Agent) Run(ctx context.Context) error {
	if a.Interval == 0 {
		a.Interval = 10 * time.Second
	}
	if a.Backoff == 0 {
		a.Backoff = time.Second
	}
	if a.Now == nil {
		a.Now = time.Now
	}
	if a.Log == nil {
		a.Log = slog.New(slog.DiscardHandler)
	}
	group, ctx := errgroup.WithContext(ctx)
	for _, c := range a.Components {
		group.Go(func() error { a.reconcileLoop(ctx, c); return nil })
		if checked, ok := c.(Checked); ok && a.Reconcile != nil {
			for _, check := range checked.Checks() {
				a.expect(check)
				group.Go(func() error { a.runCheck(ctx, c, check); return nil })
			}
		}
	}
	group.Go(func() error { a.watchStop(ctx); return nil })
	return group.Wait()
}

// reconcileLoop reconciles one component periodically, and with backoff after an error.
func (a *Agent) reconcileLoop(ctx context.Context, c Component) {
	backoff := sleep.Backoff{First: a.Backoff, Max: a.Interval}
	retries := 0
	for ctx.Err() == nil {
		config, changed := a.current()
		within, cancel := context.WithCancel(ctx)
		go func() {
			select {
			case <-changed:
				cancel()
			case <-within.Done():
			}
		}()
		wait := a.Interval
		if err := a.Ensure(within, c, config); err != nil {
			wait = backoff.Delay(retries)
			retries++
		} else {
			retries = 0
		}
		sleep.For(within, wait)
		cancel()
	}
}

// current returns the configuration, and a channel that is closed when it is replaced.
func (a *Agent) current() (*spec.Config, <-chan struct{}) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.wake == nil {
		a.wake = make(chan struct{})
	}
	return a.config, a.wake
}

// Ensure runs the steps of one component.
func (a *Agent) Ensure(ctx context.Context, c Component, config *spec.Config) error {
	if config == nil || a.isHalted(c) {
		return nil
	}
	placement := a.placement()
	wanted := c.Wanted(config)
	steps := c.Steps(config)
	if err := a.placementError(); err != nil {
		if !wanted {
			return nil
		}
		steps = []Step{Impossible("placement", err)}
	}
	if wanted && !slices.Contains(a.Image, c.Name()) {
		steps = []Step{Impossible("image",
			fmt.Errorf("the running release has no component %s; update to one that does, or remove it from the configuration", c.Name()))}
	}
	report := func(n int, cause error, failed bool) {
		serves := n < len(steps) && steps[n].Serves != nil && steps[n].Serves(ctx)
		a.updateStatus(c, config, position{steps, n, cause, failed, serves})
	}
	n, err := runSteps(ctx, steps, func(n int, cause error) { report(n, cause, false) })
	if ctx.Err() != nil {
		return ctx.Err()
	}
	report(n, err, err != nil)
	if err == nil && wanted {
		a.reached.Store(c.Name(), placement)
	}
	return err
}

// updateStatus records the state of a component and logs changes.
func (a *Agent) updateStatus(c Component, config *spec.Config, at position) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.state == nil {
		a.state = map[string]api.Component{}
		a.starts = map[string]start{}
	}
	if !c.Wanted(config) {
		delete(a.state, c.Name())
		delete(a.starts, c.Name())
		if at.failed {
			a.Log.Warn("cannot reconcile an inactive component", "component", c.Name(), "step", at.steps[at.n].Name,
				"error", at.cause)
		}
		return
	}
	old, existed := a.state[c.Name()]
	old.Name = c.Name()
	a.starts[c.Name()], at.failed = a.starts[c.Name()].advance(config, at, a.Now())
	next := progress(old, at, a.Now())
	a.state[c.Name()] = next
	switch {
	case next.State == api.Ready && old.State != api.Ready:
		a.Log.Info("component is ready", "component", next.Name)
	case at.failed && (old.State != api.Failed || old.Step != next.Step || old.Reason != next.Reason):
		a.Log.Warn("component failed to start", "component", next.Name, "step", next.Step, "error", at.cause)
	case !existed || old.Step != next.Step:
		a.Log.Info("starting component", "component", next.Name, "step", next.Step)
	}
}
