package ceph

import (
	"context"
	"os"
	"slices"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/appliance/spec"
)

// The loop does the work that takes long or concerns other hosts: it moves data, retires disks and removes hosts. It
// is separate from the steps, so that a fault of the coordinator's own disks does not delay it, and so that a host is
// ready while data moves.

const (
	busyMin        = 2 * time.Second  // first interval of the loop while an operation is in progress
	passTimeout    = 3 * time.Minute  // for one part of a pass
	requestTimeout = 20 * time.Second // for a command that waits as long as its daemon is unreachable
)

// loop is the state of [Agent.Run].
type loop struct {
	dropped    time.Time      // last restart by dropLostMessages
	repeered   time.Time      // last markdown by passLaggy
	fullRatio  fullRatioState // that was last reconciled
	nooutState string         // likewise
	survivor   survivorState
	poolsMu    sync.Mutex // held while the defaults or sizes of pools change

	loopMu    sync.Mutex // guards the fields below
	config    *spec.Config
	placement *api.Placement
	wake      chan struct{}
	retiring  []api.Operation       // of this host
	stage     api.State             // of an upgrade, the last that this host has completed
	repaired  *api.CephRepairResult // the last repair
	// Only on the coordinator:
	summary     api.DataStatus
	replicating *api.Operation
	departures  departures
	encryption  encryptionState
}

// configure passes the configuration to the loop, and wakes it if that or the placement has changed.
func (a *Agent) configure(c *spec.Config) {
	a.loopMu.Lock()
	defer a.loopMu.Unlock()
	if p := a.Placement(); c != a.config || p != a.placement {
		a.config, a.placement = c, p
		if a.wake != nil {
			close(a.wake)
			a.wake = nil
		}
	}
}

// Run runs the loop until ctx is canceled.
func (a *Agent) Run(ctx context.Context) error {
	var local sync.WaitGroup
	local.Go(func() { a.maintain(ctx) })
	defer local.Wait()
	since, logged := a.Now(), ""
	for ctx.Err() == nil {
		wake := make(chan struct{})
		a.loopMu.Lock()
		config := a.config
		a.wake = wake
		a.loopMu.Unlock()
		within, cancel := context.WithCancel(ctx)
		var watcher sync.WaitGroup
		watcher.Go(func() { // a pass must not continue with an outdated placement
			select {
			case <-wake:
				cancel()
			case <-within.Done():
			}
		})
		wait := min(max(a.Now().Sub(since)/16, busyMin), ttlMax)
		busy, err := a.pass(within, config, wait)
		if err != nil && within.Err() == nil && err.Error() != logged && a.Log != nil {
			logged = err.Error()
			a.Log.Warn("cannot maintain the data in Ceph", "error", err)
		}
		if !busy && err == nil {
			since, logged, wait = a.Now(), "", 5*time.Second // an idle pass uses the cached status
		}
		select {
		case <-within.Done():
			since = a.Now()
		case <-time.After(wait):
		}
		cancel()
		watcher.Wait()
	}
	return nil
}

// pass takes the next steps, and reports whether an operation is in progress. While one is, the cluster's status is at
// most maxAge old.
func (a *Agent) pass(ctx context.Context, config *spec.Config, maxAge time.Duration) (busy bool, err error) {
	b := a.installed(config)
	if b == nil || !b.coordinates {
		a.mu.Lock()
		a.verified = nil // another coordinator may change the options
		a.mu.Unlock()
		a.fullRatio, a.nooutState, a.survivor = fullRatioState{}, "", survivorState{}
		a.update(func() { a.summary, a.replicating, a.departures = api.DataStatus{}, nil, departures{} })
		a.update(func() { a.encryption = encryptionState{} })
	}
	if b == nil {
		a.update(func() { a.retiring = nil })
		return false, nil
	}
	if a.busy() {
		a.expire(maxAge)
	}
	parts := []func(context.Context) error{b.passRetiring, b.dropLostMessages}
	if b.coordinates {
		parts = slices.Insert(parts, 0, b.passSurvivor, b.passDepartures, b.passClasses, b.passReplication,
			b.passFullRatio, b.passNoout, b.passLaggy, b.passEncryption)
	}
	err = runParts(ctx, parts...)
	return a.busy(), err
}

// installed returns the reconciler for a configuration, or nil if the steps have not installed Ceph for it, or
// the monitors are lost.
func (a *Agent) installed(config *spec.Config) *reconciler {
	if p := a.Placement(); config == nil || !a.Wanted(config) || p.Rebuild != nil || p.MonHost() == "" {
		return nil
	}
	p, err := a.plan(config)
	b := &reconciler{Agent: a, plan: p}
	if _, missing := os.Stat(b.path(settingsFile)); err != nil || missing != nil {
		return nil
	}
	return b
}

func (a *Agent) update(change func()) {
	a.loopMu.Lock()
	defer a.loopMu.Unlock()
	change()
}

// operations returns the operations in progress. The caller holds loopMu.
func (a *Agent) operations() []api.Operation {
	list := slices.Concat(a.departures.operations, a.retiring)
	if a.replicating != nil {
		list = append(list, *a.replicating)
	}
	return list
}

// busy reports whether an operation is in progress, or the data is not clean.
func (a *Agent) busy() bool {
	a.loopMu.Lock()
	defer a.loopMu.Unlock()
	return len(a.operations()) > 0 || a.summary.Replicas > 0 && !a.summary.Clean
}

func (b *reconciler) passRetiring(ctx context.Context) error {
	operations, err := b.retireDisks(ctx)
	b.update(func() { b.retiring = operations })
	return err
}

func (b *reconciler) passDepartures(ctx context.Context) error {
	var last departures
	b.update(func() { last = b.departures })
	if last.done && last.placement == b.plan.placement &&
		len(b.unlisted(b.cachedStatus()))+len(b.unlifted(b.cachedStatus())) == 0 {
		return nil
	}
	out, err := b.depart(ctx, func(out departures) { b.update(func() { b.departures.blocklisted = out.blocklisted }) })
	if err != nil && len(out.operations) == 0 && last.placement == out.placement {
		out.operations = last.operations
	}
	b.update(func() { b.departures = out })
	return err
}

func (b *reconciler) passReplication(ctx context.Context) error {
	op, err := b.replicate(ctx)
	c := b.cachedStatus()
	if c == nil && err == nil {
		c, err = b.clusterStatus(ctx)
	}
	if c == nil {
		b.update(func() { b.summary.Clean = false }) // the rest is the last known state
		return err
	}
	trusted := b.unchangedFor(c, reportDelay)
	b.update(func() {
		b.summary = b.summarize(c, b.summary, trusted)
		// The last pool is still moving, or the states do not show it yet.
		if op == nil && b.replicating != nil && (!trusted || c.moving() || err != nil) {
			op = &api.Operation{Kind: "replicate", Subject: name, Step: "verifying the replicas",
				Progress: c.progress()}
		}
		b.replicating = op
	})
	return err
}
