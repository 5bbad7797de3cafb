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

// optionSteps returns the steps that precede the start of a manager's daemons, once the monitors respond.
func (b *reconciler) optionSteps() []component.Step {
	if !b.coordinates {
		return nil
	}
	return []component.Step{{Name: "options", Check: b.hasDefaults, Apply: func(ctx context.Context) error {
		b.poolsMu.Lock()
		defer b.poolsMu.Unlock()
		_, _, err := b.setDefaults(ctx)
		return err
	}, Limit: time.Minute}}
}

// osdSteps returns the steps that run the OSDs of this host.
func (b *reconciler) osdSteps() []component.Step {
	osds := component.Step{Name: "OSDs", Check: b.hasOSDs, Apply: b.ensureOSDs, Limit: 5 * time.Minute}
	up := component.Step{Name: "OSDs in the cluster", Check: b.areOSDsUp, Limit: 2 * time.Minute}
	if !b.manages { // other hosts serve the data while a disk is down
		osds.Serves, up.Serves = b.available, component.Always
	}
	steps := []component.Step{osds,
		{Name: "restart OSDs", Check: b.hasCurrentOSDs, Apply: b.restartOSDs, Limit: bootTimeout}, up}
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
	}
}

// lastSteps returns the steps that may wait for an operator or for data recovery, and so must block no others.
func (b *reconciler) lastSteps() []component.Step {
	steps := []component.Step{{Name: "purge removed OSDs", Check: b.hasPurged, Apply: b.purge},
		b.manualStep("disks", b.checkDisks),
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
		err = b.checkOSDs(c)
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
