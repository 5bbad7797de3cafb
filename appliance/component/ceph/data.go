package ceph

import (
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

// osdGrace is how long the other daemons of a host that has started wait for all of its OSDs.
const osdGrace = time.Minute

// tolerate returns a step that passes despite a broken OSD while the others serve all data. [reconciler.lastSteps]
// report that OSD.
func (r *reconciler) tolerate(step component.Step) component.Step {
	check, apply, applied := step.Check, step.Apply, step.Apply == nil
	filter := func(ctx context.Context, err error) error {
		if err != nil && applied && r.mayOmitOSDs(ctx) {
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
func (r *reconciler) mayOmitOSDs(ctx context.Context) bool {
	if r.history.awaitOSDs(r.Now()) < osdGrace {
		return false
	}
	c, err := r.cache.clusterStatus(ctx)
	return err == nil && slices.ContainsFunc(c.Pools, r.ownsPool) && c.reachable() == nil && !c.any("stale")
}

// osdGates returns the steps that require all OSDs of this host to be started, and to be up and in.
func (r *reconciler) osdGates() (started, up component.Step) {
	return component.Step{Name: "OSDs", Check: r.osds.hasOSDs, Apply: r.osds.ensureOSDs, Limit: 5 * time.Minute},
		component.Step{Name: "OSDs in the cluster", Check: r.osds.areOSDsUp, Limit: 2 * time.Minute}
}

// osdSteps returns the steps that run the OSDs of this host. wrap is applied to those that one broken OSD fails.
func (r *reconciler) osdSteps(wrap func(component.Step) component.Step) []component.Step {
	osds, up := r.osdGates()
	if !r.manages { // other hosts serve the data while a disk is down
		osds.Serves, up.Serves = r.cache.available, component.Always
	}
	steps := []component.Step{wrap(osds),
		{Name: "restart OSDs", Check: r.restarter.hasCurrentOSDs, Apply: r.restarter.restartOSDs, Limit: bootTimeout},
		wrap(up)}
	// Its OSDs would be purged with those of its predecessor. The next placement ends the wait.
	if d := r.placement.Removing(r.node); d != nil && !d.KeepDisks && d.Host != r.hostID {
		wait := func(context.Context) error {
			return fmt.Errorf("the OSDs of the former host %s are not removed yet; see 'roost site status'", d.Name)
		}
		return append([]component.Step{{Name: "former host", Check: wait, Limit: 10 * time.Minute}}, steps...)
	}
	return steps
}

// poolSteps returns the steps of a manager that precede its metadata server and gateway, which need their pools.
func (r *reconciler) poolSteps() []component.Step {
	if !r.coordinates {
		return []component.Step{r.await("pools", func(c *cluster) error { return checkPools(c, r.pools()) })}
	}
	return []component.Step{
		r.coordinator.PoolStep(r.term),
		{Name: "capabilities", Check: r.users.hasCurrentCaps, Apply: r.users.updateCaps, Serves: component.Always},
	}
}

// lastSteps returns the steps that may wait for an operator or for data recovery, and so must block no others.
func (r *reconciler) lastSteps() []component.Step {
	osds, up := r.osdGates()
	steps := []component.Step{{Name: "purge removed OSDs", Check: r.remover.hasPurged, Apply: r.remover.purge},
		manualStep("disks", r.inventory.checkDisks), osds, up,
		{Name: "health", Check: r.isHealthy, Limit: 5 * time.Minute}}
	for i := range steps {
		steps[i].Serves = r.cache.available
	}
	return steps
}

// areOSDsUp returns nil if the OSDs of this host are up and in.
func (ds *osdDaemons) areOSDsUp(ctx context.Context) error {
	if records, err := ds.records.all(); err != nil || len(records)+len(ds.spec.On(ds.node)) == 0 {
		return err
	}
	c, err := ds.cache.clusterStatus(ctx)
	if err == nil {
		err = ds.checkOSDs(ctx, c)
	}
	if err != nil {
		ds.cache.recordHealth(false)
	}
	return err
}

// isHealthy judges the cluster only if this host is all of it. Otherwise a health gate would fail for the fault of
// another host.
func (r *reconciler) isHealthy(ctx context.Context) (err error) {
	if r.alone() {
		var c *cluster
		if c, err = r.cache.clusterStatus(ctx); err == nil && len(c.Crush.hosts()) < 2 {
			err = c.healthy()
		}
	}
	r.cache.recordHealth(err == nil)
	return err
}

// available reports whether all data can be read and written, even if the cluster is not healthy.
func (sc *statusCache) available(ctx context.Context) bool {
	c, err := sc.clusterStatus(ctx)
	return err == nil && c.available()
}
