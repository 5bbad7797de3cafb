package ceph

import (
	"context"
	"time"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/spec"
)

// optionSteps returns the steps that precede the start of a manager's daemons, once the monitors respond.
func (b *reconciler) optionSteps() []component.Step {
	return []component.Step{{Name: "options", Check: b.hasOptions, Apply: b.setOptions}}
}

// osdSteps returns the steps that run the OSDs of this host.
func (b *reconciler) osdSteps() []component.Step {
	osds := component.Step{Name: "OSDs", Check: b.hasOSDs, Apply: b.ensureOSDs, Limit: 5 * time.Minute}
	if !b.manages { // other hosts serve the data while a disk is down
		osds.Serves = b.available
	}
	steps := []component.Step{osds,
		{Name: "restart OSDs", Check: b.hasCurrentOSDs, Apply: b.restartOSDs, Limit: bootTimeout}}
	if b.manages {
		steps = append(steps, b.await("OSDs in the cluster", b.checkOSDs))
	}
	return steps
}

// poolSteps returns the steps of a manager that precede its metadata server and gateway, which need their pools.
func (b *reconciler) poolSteps() []component.Step {
	return []component.Step{{Name: "pools", Check: b.hasPools, Apply: b.ensurePools, Limit: time.Minute}}
}

// lastSteps returns the steps that may wait for an operator or for data recovery, and so must block no others.
func (b *reconciler) lastSteps() []component.Step {
	steps := []component.Step{{Name: "purge removed OSDs", Check: b.hasPurged, Apply: b.purge},
		b.manualStep("disks", b.checkDisks)}
	if b.manages {
		steps = append(steps, component.Step{Name: "health", Check: b.isHealthy, Limit: 5 * time.Minute})
	}
	for i := range steps {
		steps[i].Serves = b.available
	}
	return steps
}

// reportData adds the last observed state of the data. The configuration may be nil.
func (h *Host) reportData(*spec.Config, *api.ServiceStatus) {}

func (b *reconciler) isHealthy(ctx context.Context) error {
	c, err := b.clusterStatus(ctx)
	if err == nil {
		err = c.healthy()
	}
	b.recordHealth(err == nil)
	return err
}

// available reports whether all data can be read and written, even if the cluster is not healthy.
func (b *reconciler) available(ctx context.Context) bool {
	if b.manages {
		c, err := b.clusterStatus(ctx)
		return err == nil && c.available()
	}
	b.mu.Lock()
	last := b.data
	b.mu.Unlock()
	if b.Now().Sub(last.at) < ttlMax {
		return last.available
	}
	var groups groupSummary // the only state that a host without a monitor may query
	err := b.query(ctx, &groups, b.asBootstrap("pg", "stat")...)
	last = dataAccess{at: b.Now(), available: err == nil && groups.active()}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.data = last
	return last.available
}
