package ceph

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"roost/appliance/component"
	"roost/appliance/spec"
)

// alone reports whether this host is the entire cluster.
func (p plan) alone() bool {
	return p.manages && len(p.placement.Managers) == 1 &&
		!slices.ContainsFunc(p.spec.Disks, func(d spec.CephDisk) bool { return d.Host != "" && d.Host != p.node })
}

// optionSteps returns the steps that precede the start of a manager's daemons, once the monitors respond.
func (b *reconciler) optionSteps() []component.Step {
	if !b.coordinates {
		return nil
	}
	return []component.Step{{Name: "options", Check: b.hasDefaults, Apply: func(ctx context.Context) error {
		b.poolsMu.Lock()
		defer b.poolsMu.Unlock()
		_, err := b.setDefaults(ctx)
		return err
	}, Limit: time.Minute}}
}

// osdGrace is how long the other daemons of a host that has started wait for all of its OSDs.
const osdGrace = time.Minute

// tolerate returns a step that passes despite a broken OSD while the others serve all data. [reconciler.lastSteps]
// report that OSD.
func (b *reconciler) tolerate(step component.Step) component.Step {
	check, apply, applied := step.Check, step.Apply, step.Apply == nil
	filter := func(ctx context.Context, err error) error {
		if err != nil && applied && b.mayOmitOSDs(ctx) {
			return nil
		}
		return err
	}
	step.Check = func(ctx context.Context) error { return filter(ctx, check(ctx)) }
	if apply != nil {
		step.Apply = func(ctx context.Context) error {
			applied = true
			return filter(ctx, apply(ctx))
		}
	}
	return step
}

// mayOmitOSDs reports whether the steps may continue without some OSDs. The first pools wait for all, and so does a
// host that has just started, because the cluster's status may be from before that.
func (b *reconciler) mayOmitOSDs(ctx context.Context) bool {
	b.mu.Lock()
	b.osdsAwaited = cmp.Or(b.osdsAwaited, b.Now())
	waited := b.Now().Sub(b.osdsAwaited).Abs()
	b.mu.Unlock()
	if waited < osdGrace {
		return false
	}
	c, err := b.clusterStatus(ctx)
	return err == nil && slices.ContainsFunc(c.Pools, b.ownsPool) && c.reachable() == nil && !c.any("stale")
}

// osdGates returns the steps that require all OSDs of this host to be started, and to be up and in.
func (b *reconciler) osdGates() (started, up component.Step) {
	return component.Step{Name: "OSDs", Check: b.hasOSDs, Apply: b.ensureOSDs, Limit: 5 * time.Minute},
		component.Step{Name: "OSDs in the cluster", Check: b.areOSDsUp, Limit: 2 * time.Minute}
}

// osdSteps returns the steps that run the OSDs of this host. wrap is applied to those that one broken OSD fails.
func (b *reconciler) osdSteps(wrap func(component.Step) component.Step) []component.Step {
	osds, up := b.osdGates()
	if !b.manages { // other hosts serve the data while a disk is down
		osds.Serves, up.Serves = b.available, component.Always
	}
	steps := []component.Step{wrap(osds),
		{Name: "restart OSDs", Check: b.hasCurrentOSDs, Apply: b.restartOSDs, Limit: bootTimeout}, wrap(up)}
	// Its OSDs would be purged with those of its predecessor. The next placement ends the wait.
	if d := b.plan.placement.Removing(b.node); d != nil && !d.KeepDisks && d.Host != b.ID {
		wait := func(context.Context) error {
			return fmt.Errorf("the OSDs of the former host %s are not removed yet; see 'roost site status'", d.Name)
		}
		return append([]component.Step{{Name: "former host", Check: wait, Limit: 10 * time.Minute}}, steps...)
	}
	return steps
}

// poolSteps returns the steps of a manager that precede its metadata server and gateway, which need their pools.
func (b *reconciler) poolSteps() []component.Step {
	if !b.coordinates {
		return []component.Step{b.await("pools", func(c *cluster) error { return c.checkPools(b.pools()) })}
	}
	resizing := func(context.Context) bool { // a change of copies interrupts nothing
		c := b.lastStatus()
		return c != nil && c.checkPools(b.pools()) == nil && c.available()
	}
	return []component.Step{
		{Name: "pools", Check: b.hasPools, Apply: b.ensurePools, Limit: time.Minute, Serves: resizing},
		{Name: "capabilities", Check: b.hasCurrentCaps, Apply: b.updateCaps, Serves: component.Always},
	}
}

// lastSteps returns the steps that may wait for an operator or for data recovery, and so must block no others.
func (b *reconciler) lastSteps() []component.Step {
	osds, up := b.osdGates()
	steps := []component.Step{{Name: "purge removed OSDs", Check: b.hasPurged, Apply: b.purge},
		b.manualStep("disks", b.checkDisks), osds, up,
		{Name: "health", Check: b.isHealthy, Limit: 5 * time.Minute}}
	for i := range steps {
		steps[i].Serves = b.available
	}
	return steps
}

// areOSDsUp returns nil if the OSDs of this host are up and in.
func (b *reconciler) areOSDsUp(ctx context.Context) error {
	if records, err := b.records(); err != nil || len(records)+len(b.spec.On(b.node)) == 0 {
		return err
	}
	c, err := b.clusterStatus(ctx)
	if err == nil {
		err = b.checkOSDs(ctx, c)
	}
	if err != nil {
		b.recordHealth(false)
	}
	return err
}

// isHealthy judges the cluster only if this host is all of it. Otherwise a health gate would fail for the fault of
// another host.
func (b *reconciler) isHealthy(ctx context.Context) (err error) {
	if b.alone() {
		var c *cluster
		if c, err = b.clusterStatus(ctx); err == nil && len(c.Crush.hosts()) < 2 {
			err = c.healthy()
		}
	}
	b.recordHealth(err == nil)
	return err
}

// available reports whether all data can be read and written, even if the cluster is not healthy.
func (b *reconciler) available(ctx context.Context) bool {
	c, err := b.clusterStatus(ctx)
	return err == nil && c.available()
}
