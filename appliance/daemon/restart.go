package daemon

import (
	"context"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/host"
	"roost/appliance/linux"
	"roost/updater"
)

// planned reports whether the update engine's restart can be delayed. A rollback after a failed health gate cannot.
func planned(s updater.State) bool {
	return s.Phase == updater.Armed ||
		s.Phase == updater.RollingBack && s.Left != nil && s.Left.Cause == updater.CauseRequested
}

// restarts returns the part that restarts this host, and makes the update engine wait for it.
func (d *daemon) restarts(agent *component.Agent, a *api.Assignment, p *parts) (*host.Restarts, error) {
	r := &host.Restarts{
		Files:    d.state,
		Boot:     d.bootID,
		Log:      d.log,
		Ask:      agent.AskStop,
		Reboot:   p.host.Restart,
		PowerOff: p.host.PowerOff,
	}
	if err := r.Load(); err != nil {
		return nil, err
	}
	if a.Personality.RunsControlPlane() {
		agent.Host = api.RestartImpact{
			Stops: []string{"the site's control plane: its API, its updates, and the installation of machines"},
		}
		agent.HostApplies = func(ctx context.Context) bool {
			site, err := p.site.Site(ctx)
			return err != nil || len(site.Controllers) < 2 // otherwise another controller takes over
		}
	}
	updates := d.watchdog.Part("updates")
	p.host.Ready = func(ctx context.Context) error {
		state := p.engine.Status()
		if !planned(state) {
			return nil
		}
		return r.Await(ctx, state.Since, func() { updates(linux.UpdateLimit) })
	}
	return r, nil
}
