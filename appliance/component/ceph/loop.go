package ceph

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/appliance/component/ceph/client"
	"roost/appliance/component/ceph/coordinator"
	"roost/appliance/component/ceph/units"
	"roost/appliance/spec"
)

const (
	busyMin     = 2 * time.Second // first interval of the loop while an operation is in progress
	passTimeout = 3 * time.Minute // limit of one part of a pass
)

// dataLoop does the work that takes long or concerns other hosts: it moves data, retires disks and removes hosts. It
// is separate from the steps, so that a fault of the coordinator's own disks does not delay it, and so that a host is
// ready while data moves.
type dataLoop struct {
	coordinator *coordinator.Coordinator
	cache       *client.Cache
	installed   func(*spec.Config) *reconciler // see [Agent.installed]
	Now         func() time.Time
	Log         *slog.Logger // may be nil

	mu        sync.Mutex // guards the fields below
	config    *spec.Config
	placement *api.Placement
	wake      chan struct{}
	retiring  []api.Operation // retirements of this host's disks
}

// configure passes the configuration to the loop, and wakes it if that or the placement has changed.
func (l *dataLoop) configure(c *spec.Config, p *api.Placement) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if c != l.config || p != l.placement {
		l.config = c
		l.placement = p
		if l.wake != nil {
			close(l.wake)
			l.wake = nil
		}
	}
}

func (l *dataLoop) currentConfig() *spec.Config {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.config
}

// run runs the loop until ctx is canceled.
func (l *dataLoop) run(ctx context.Context) {
	since := l.Now()
	logged := ""
	for ctx.Err() == nil {
		wake := make(chan struct{})
		l.mu.Lock()
		config := l.config
		l.wake = wake
		l.mu.Unlock()
		within, cancel := context.WithCancel(ctx)
		var watcher sync.WaitGroup
		watcher.Go(func() { // a pass must not continue with an outdated placement
			select {
			case <-wake:
				cancel()
			case <-within.Done():
			}
		})
		wait := min(max(l.Now().Sub(since)/16, busyMin), client.MaxTTL)
		busy, err := l.pass(within, config, wait)
		if err != nil && within.Err() == nil && err.Error() != logged && l.Log != nil {
			logged = err.Error()
			l.Log.Warn("cannot maintain the data in Ceph", "error", err)
		}
		if !busy && err == nil {
			// An idle pass uses the cached status.
			since = l.Now()
			logged = ""
			wait = 5 * time.Second
		}
		select {
		case <-within.Done():
			since = l.Now()
		case <-time.After(wait):
		}
		cancel()
		watcher.Wait()
	}
}

// installed returns the reconciler for a configuration, or nil if the steps have not installed Ceph for it, or
// the monitors are lost.
func (a *Agent) installed(config *spec.Config) *reconciler {
	if p := a.Placement(); config == nil || !a.Wanted(config) || p.Rebuild != nil || p.MonHost() == "" {
		return nil
	}
	p, err := a.plan(config)
	if _, missing := os.Stat(a.runner().Path(units.SettingsFile)); err != nil || missing != nil {
		return nil
	}
	return a.reconciler(p)
}

// pass takes the next steps, and reports whether an operation is in progress. While one is, the cluster's status is at
// most maxAge old.
func (l *dataLoop) pass(ctx context.Context, config *spec.Config, maxAge time.Duration) (busy bool, err error) {
	r := l.installed(config)
	if r == nil || !r.Coordinates {
		l.coordinator.Reset()
	}
	if r == nil {
		l.setRetirements(nil)
		return false, nil
	}
	if l.busy() {
		l.cache.Expire(maxAge)
	}
	var parts []func(context.Context) error
	if r.Coordinates {
		parts = l.coordinator.Parts(r.term)
	}
	retire := func(ctx context.Context) error {
		operations, err := r.remover.RetireDisks(ctx)
		l.setRetirements(operations)
		return err
	}
	err = runParts(ctx, append(parts, retire, r.monitor.DropLostMessages)...)
	return l.busy(), err
}

// busy reports whether an operation is in progress, or the data is not clean.
func (l *dataLoop) busy() bool { return len(l.retirements()) > 0 || l.coordinator.Busy() }

// retirements returns the retirements of this host's disks that are in progress.
func (l *dataLoop) retirements() []api.Operation {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.retiring
}

func (l *dataLoop) setRetirements(list []api.Operation) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.retiring = list
}

// runParts runs all parts of a pass, each with its own timeout.
func runParts(ctx context.Context, parts ...func(context.Context) error) (err error) {
	for _, part := range parts {
		within, cancel := context.WithTimeout(ctx, passTimeout)
		err = errors.Join(err, part(within))
		cancel()
	}
	return err
}
