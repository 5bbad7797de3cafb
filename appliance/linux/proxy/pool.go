package proxy

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"roost/images/sleep"
)

const (
	checkInterval = time.Second
	checkTimeout  = 2 * time.Second
	// resetAfter is how long a target must fail before its connections are reset. It outlasts an election of the
	// store, and lets a target that is shutting down finish its requests.
	resetAfter = 3 * time.Second
)

// health is the last result of a target's health check, best first.
type health int

const (
	healthy health = iota
	unchecked
	unhealthy
)

// target is one destination of a route.
type target struct {
	address string
	remove  context.CancelFunc // ends its health checks

	// The fields below are guarded by the pool's mutex.
	health  health
	failing time.Time // start of the first of consecutive failed checks
	session session
}

// session groups connections that are reset together.
type session struct {
	context.Context
	reset context.CancelFunc
}

func newSession() session {
	ctx, cancel := context.WithCancel(context.Background())
	return session{ctx, cancel}
}

// pool tracks the targets of a route and their health.
type pool struct {
	log      *slog.Logger
	changed  chan struct{} // signals that the mode may have changed
	checking sync.WaitGroup

	mu      sync.Mutex // guards the fields below
	route   Route
	targets []*target // targets in the order of route.To
}

func newPool(r Route, log *slog.Logger) *pool {
	p := &pool{log: log, changed: make(chan struct{}, 1)}
	p.configure(r)
	return p
}

// configure replaces the route. Targets that it no longer has lose their connections.
func (p *pool) configure(r Route) {
	p.mu.Lock()
	defer p.mu.Unlock()
	var next []*target
	for _, address := range r.To {
		if i := slices.IndexFunc(p.targets, func(t *target) bool { return t.address == address }); i >= 0 {
			next = append(next, p.targets[i])
			p.targets = slices.Delete(p.targets, i, i+1)
			continue
		}
		ctx, cancel := context.WithCancel(context.Background())
		t := &target{address: address, remove: cancel, health: unchecked, session: newSession()}
		p.checking.Go(func() { p.watch(ctx, t) })
		next = append(next, t)
	}
	for _, t := range p.targets {
		t.remove()
		t.session.reset()
	}
	p.route = r
	p.targets = next
	signal(p.changed)
}

// close resets all connections and ends the health checks.
func (p *pool) close() {
	p.configure(Route{})
	p.checking.Wait()
}

// watch checks a target periodically until ctx ends.
func (p *pool) watch(ctx context.Context, t *target) {
	for {
		began := time.Now()
		if r := p.current(); len(r.To) > 1 && !r.OnDemand { // a single target leaves no choice
			_ = p.check(ctx, t) // the result is in t
		}
		if !sleep.For(ctx, checkInterval-time.Since(began)) || ctx.Err() != nil {
			return
		}
	}
}

func (p *pool) current() Route {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.route
}

// check runs the health check of a target once, and records the result.
func (p *pool) check(ctx context.Context, t *target) error {
	check := p.current().Check
	began := time.Now()
	if check == nil {
		check = Listens
	}
	within, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	err := check(within, t.address)
	if ctx.Err() == nil {
		p.record(t, began, err)
	}
	return err
}

func (p *pool) record(t *target, began time.Time, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	before := t.health
	switch {
	case err == nil:
		t.health = healthy
	case before != unhealthy:
		t.health = unhealthy
		t.failing = began
	case time.Since(t.failing) >= resetAfter && p.anyHealthy():
		t.session.reset()
		t.session = newSession()
	}
	if t.health == before {
		return
	}
	signal(p.changed)
	if err != nil {
		p.log.Info("a target of the proxy is unhealthy", "address", p.route.From, "target", t.address, "error", err)
	} else if before == unhealthy {
		p.log.Info("a target of the proxy is healthy", "address", p.route.From, "target", t.address)
	}
}

// anyHealthy reports whether a target passed its last check. The caller holds mu.
func (p *pool) anyHealthy() bool {
	return slices.ContainsFunc(p.targets, func(t *target) bool { return t.health == healthy })
}

// choice is a target to try, and the session that a connection to it joins.
type choice struct {
	target  *target
	session session
}

// choices returns all targets in the order in which a new connection tries them.
func (p *pool) choices() (list []choice) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, t := range p.targets {
		list = append(list, choice{t, t.session})
	}
	slices.SortStableFunc(list, func(a, b choice) int { return cmp.Compare(a.target.health, b.target.health) })
	return list
}

func (p *pool) mode() mode {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case !p.route.Standby:
		return exclusive
	case p.anyHealthy() && p.targets[0].health == unhealthy:
		return shared
	}
	return idle
}

// awaitChange returns when the mode differs from the given one, or ctx ends. It has one caller at a time.
func (p *pool) awaitChange(ctx context.Context, from mode) {
	for ctx.Err() == nil && p.mode() == from {
		select {
		case <-ctx.Done():
		case <-p.changed:
		}
	}
}
