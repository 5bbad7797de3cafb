package ceph

import (
	"context"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/component/ceph/plan"
	"roost/appliance/spec"
	"roost/images"
)

// Pass runs one pass of the loop.
func (a *Agent) Pass(ctx context.Context, c *spec.Config) { _, _ = a.loop.pass(ctx, c, 0) }

// Repair runs a repair.
func (a *Agent) Repair(ctx context.Context, c *spec.Config, r *api.CephRepair) error {
	return a.installed(c).repairer.repair(ctx, r)
}

// ImportUser imports the user of a daemon, as before its start.
func (a *Agent) ImportUser(ctx context.Context, p *api.Placement, user string) error {
	return a.reconciler(plan.Plan{Placement: p}).users.importUser(ctx, user)
}

// Opened returns the latest series that may have opened the data.
func (a *Agent) Opened() images.Version { return a.version().opened() }

// PlannedFiles returns the configuration and the units of a plan.
func PlannedFiles(p plan.Plan, keys map[string]string) []component.File { return plannedFiles(p, keys) }

const KeptCrashDumps = keptCrashDumps
