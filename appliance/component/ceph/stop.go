package ceph

import (
	"context"
	"slices"

	"roost/appliance/api"
	"roost/appliance/component/ceph/restart"
	"roost/appliance/spec"
)

// Stop reports the effects of a restart of this host on Ceph.
func (a *Agent) Stop(ctx context.Context, c *spec.Config) (api.RestartImpact, error) {
	return a.restartImpact(ctx, c, false)
}

// CheckStop is like Stop, but uses no cached state.
func (a *Agent) CheckStop(ctx context.Context, c *spec.Config) (api.RestartImpact, error) {
	return a.restartImpact(ctx, c, true)
}

func (a *Agent) restartImpact(ctx context.Context, c *spec.Config, current bool) (api.RestartImpact, error) {
	p, err := a.plan(c)
	if err != nil {
		return api.RestartImpact{}, err
	}
	if a.version().holds(p.Placement) { // no daemon is running
		return api.RestartImpact{}, nil
	}
	r := a.reconciler(p)
	facts := restart.State{Monitor: p.HasMonitor, Monitors: p.Placement.Monitors, Imminent: current}
	facts.OnlyManager = p.Manages && len(p.Placement.Managers) == 1
	facts.Creating, err = r.osds.OSDsInCreation(ctx)
	if err != nil {
		return api.RestartImpact{}, err
	}
	records, err := r.records.All()
	if err != nil {
		return api.RestartImpact{}, err
	}
	for _, o := range records {
		if o.Created {
			facts.Own = append(facts.Own, o.ID)
		}
	}
	slices.Sort(facts.Own)
	if facts.Monitor || len(facts.Own) > 0 {
		r.stopper.Observe(ctx, &facts, current)
	}
	return facts.Effects(), nil
}
