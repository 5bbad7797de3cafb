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

// loop is the state of [Host.Run].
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
func (h *Host) configure(c *spec.Config) {
	h.loopMu.Lock()
	defer h.loopMu.Unlock()
	if p := h.Placement(); c != h.config || p != h.placement {
		h.config, h.placement = c, p
		if h.wake != nil {
			close(h.wake)
			h.wake = nil
		}
	}
}

// Run runs the loop until ctx is canceled.
func (h *Host) Run(ctx context.Context) error {
	var local sync.WaitGroup
	local.Go(func() { h.maintain(ctx) })
	defer local.Wait()
	since, logged := h.Now(), ""
	for ctx.Err() == nil {
		wake := make(chan struct{})
		h.loopMu.Lock()
		config := h.config
		h.wake = wake
		h.loopMu.Unlock()
		within, cancel := context.WithCancel(ctx)
		var watcher sync.WaitGroup
		watcher.Go(func() { // a pass must not continue with an outdated placement
			select {
			case <-wake:
				cancel()
			case <-within.Done():
			}
		})
		wait := min(max(h.Now().Sub(since)/16, busyMin), ttlMax)
		busy, err := h.pass(within, config, wait)
		if err != nil && within.Err() == nil && err.Error() != logged && h.Log != nil {
			logged = err.Error()
			h.Log.Warn("cannot maintain the data in Ceph", "error", err)
		}
		if !busy && err == nil {
			since, logged, wait = h.Now(), "", 5*time.Second // an idle pass uses the cached status
		}
		select {
		case <-within.Done():
			since = h.Now()
		case <-time.After(wait):
		}
		cancel()
		watcher.Wait()
	}
	return nil
}

// pass takes the next steps, and reports whether an operation is in progress. While one is, the cluster's status is at
// most maxAge old.
func (h *Host) pass(ctx context.Context, config *spec.Config, maxAge time.Duration) (busy bool, err error) {
	b := h.installed(config)
	if b == nil || !b.coordinates {
		h.mu.Lock()
		h.verified = nil // another coordinator may change the options
		h.mu.Unlock()
		h.fullRatio, h.nooutState, h.survivor = fullRatioState{}, "", survivorState{}
		h.update(func() { h.summary, h.replicating, h.departures = api.DataStatus{}, nil, departures{} })
		h.update(func() { h.encryption = encryptionState{} })
	}
	if b == nil {
		h.update(func() { h.retiring = nil })
		return false, nil
	}
	if h.busy() {
		h.expire(maxAge)
	}
	parts := []func(context.Context) error{b.passRetiring, b.dropLostMessages}
	if b.coordinates {
		parts = slices.Insert(parts, 0, b.passSurvivor, b.passDepartures, b.passClasses, b.passReplication,
			b.passFullRatio, b.passNoout, b.passLaggy, b.passEncryption)
	}
	err = runParts(ctx, parts...)
	return h.busy(), err
}

// installed returns the reconciler for a configuration, or nil if the steps have not installed Ceph for it, or
// the monitors are lost.
func (h *Host) installed(config *spec.Config) *reconciler {
	if p := h.Placement(); config == nil || !h.Wanted(config) || p.Rebuild != nil || p.MonHost() == "" {
		return nil
	}
	p, err := h.plan(config)
	b := &reconciler{Host: h, plan: p}
	if _, missing := os.Stat(b.path(settingsFile)); err != nil || missing != nil {
		return nil
	}
	return b
}

func (h *Host) update(change func()) {
	h.loopMu.Lock()
	defer h.loopMu.Unlock()
	change()
}

// operations returns the operations in progress. The caller holds loopMu.
func (h *Host) operations() []api.Operation {
	list := slices.Concat(h.departures.operations, h.retiring)
	if h.replicating != nil {
		list = append(list, *h.replicating)
	}
	return list
}

// busy reports whether an operation is in progress, or the data is not clean.
func (h *Host) busy() bool {
	h.loopMu.Lock()
	defer h.loopMu.Unlock()
	return len(h.operations()) > 0 || h.summary.Replicas > 0 && !h.summary.Clean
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
