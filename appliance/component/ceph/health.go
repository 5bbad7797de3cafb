package ceph

import (
	"context"
	"fmt"
	"time"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/component/ceph/health"
	"roost/appliance/component/ceph/osd"
	"roost/appliance/spec"
)

// Checks returns the health checks: of the cluster on its coordinator, and of the local OSDs on every host.
func (a *Agent) Checks() []component.Check {
	return []component.Check{
		{Source: "ceph", Find: a.findHealth, ErrorKind: "ceph-silent"},
		a.from(api.CephMonitors, component.Check{Source: "ceph-monitor", Find: a.findMonitor}),
		a.from(api.CephOSDs, component.Check{Source: "ceph-disks", Find: a.findDisks}),
		a.from(api.CephGateways,
			component.Check{Source: "ceph-objects", Find: a.findObjects, ErrorKind: "ceph-objects-down"}),
		{Source: "ceph-certificates", Find: a.findCertificates, Every: 10 * time.Minute},
	}
}

// checkContext returns the reconciler for a health check, and whether this host runs a manager.
func (a *Agent) checkContext(c *spec.Config) (r *reconciler, manages bool, err error) {
	p, err := a.plan(c)
	if !p.Manages {
		err = nil // the steps report it
	}
	return a.reconciler(p), p.Manages, err
}

// findHealth uses the status that the steps cache. Only the coordinator reports the state of the cluster. Every
// manager's host reports that the monitors do not respond, because the coordinator may have failed with them.
func (a *Agent) findHealth(ctx context.Context, config *spec.Config, f *component.Faults) error {
	r, manages, err := a.checkContext(config)
	if err != nil || !manages {
		return err
	}
	c, err := r.cache.Status(ctx)
	if err != nil {
		return fmt.Errorf("the monitors are not responding: %w", err)
	}
	if r.Coordinates {
		health.AddFaults(r.Plan, c, f)
		a.coordinator.AddFaults(f)
	}
	return nil
}

// findDisks detects OSDs of this host that are not running, or not up and in, and disks that need an operator.
func (a *Agent) findDisks(ctx context.Context, config *spec.Config, f *component.Faults) error {
	r, _, err := a.checkContext(config)
	if err != nil {
		return err
	}
	checks := &osd.Checks{
		Plan: r.Plan, OSDs: r.osds, Inventory: r.inventory, Records: a.records, Cache: a.cache, Issued: r.issued,
		DiskName: a.DiskName, Retirements: a.loop.retirements,
	}
	return checks.Find(ctx, f)
}

// findObjects returns an error if the S3 gateway does not respond.
func (a *Agent) findObjects(ctx context.Context, config *spec.Config, _ *component.Faults) error {
	r, control, err := a.checkContext(config)
	if err == nil && control && r.Spec.Objects {
		_, err = r.gateway.probeGateway(ctx, false)
	}
	return err
}

// findCertificates detects an overdue renewal of the gateway's certificate.
func (a *Agent) findCertificates(_ context.Context, config *spec.Config, f *component.Faults) error {
	r, control, err := a.checkContext(config)
	if err == nil && control && r.Spec.Objects {
		f.Certificates(name, map[string][]byte{certGateway: r.issued.Read(gatewayCert)})
	}
	return err
}

// findMonitor detects faults of this host's monitor, and the loss of too many monitors. It runs no program unless the
// monitor is out of the quorum.
func (a *Agent) findMonitor(ctx context.Context, config *spec.Config, f *component.Faults) error {
	p, err := a.plan(config)
	if err != nil || p.Placement.Rebuild != nil {
		return nil // the steps report it
	}
	a.reconciler(p).monitor.AddFaults(ctx, f)
	return nil
}
