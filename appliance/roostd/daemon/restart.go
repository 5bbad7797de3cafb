package daemon

import (
	"cmp"
	"context"
	"time"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/linux"
	"roost/appliance/manager/host"
	"roost/images/sleep"
	"roost/updater"
)

// announceLimit is how long an armed host waits for an unreachable site before it restarts: three heartbeats.
const announceLimit = 15 * time.Second

// planned reports whether the update engine's restart can be delayed. A rollback after a failed health gate cannot.
func planned(s updater.State) bool {
	return s.Phase == updater.Armed ||
		s.Phase == updater.RollingBack && s.Left != nil && s.Left.Cause == updater.CauseRequested
}

// restarts returns the part that restarts this host, and makes the update engine wait for it. It also sets
// d.shutdowns, which ends a boot through that part.
func (d *daemon) restarts(agent *component.Agent, a *api.Assignment, p *parts) (*host.Restarts, error) {
	r := &host.Restarts{
		Files:    d.state,
		Boot:     d.bootID,
		Log:      d.log,
		Ask:      hostWorkloads{agent, d.groups}.impact,
		Reboot:   p.host.Restart,
		PowerOff: p.host.PowerOff,
	}
	r.Move = func(ctx context.Context) []string {
		if r.Held() {
			return nil
		}
		if err := d.locks.BeginMove(); err != nil {
			d.log.Warn("cannot move workloads", "error", err)
			return nil // the restart may be the fix
		}
		return append(d.groups.Move(), agent.Move(ctx)...)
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
	p.updates.Blocked = r.Blocked
	d.locks.OnTrial = func() bool {
		phase := p.engine.Status().Phase
		return phase == updater.Trial || phase == updater.RollingBack
	}
	updates := d.watchdog.Part("updates")
	p.host.Ready = func(ctx context.Context) error {
		state := p.engine.Status()
		if !planned(state) {
			return nil
		}
		// A restart that the site does not expect raises host-offline, and may get the host fenced.
		for end := time.Now().Add(announceLimit); state.Phase == updater.Armed && !p.updates.Announced(); {
			if time.Now().After(end) || !sleep.For(ctx, 100*time.Millisecond) {
				break
			}
		}
		err := r.Await(ctx, state.Since, func() bool {
			updates(linux.UpdateLimit)
			return p.engine.Status().Phase == state.Phase
		})
		for r.Held() && sleep.For(ctx, time.Second) { // the shutdown of the site ends this boot
			updates(linux.UpdateLimit)
		}
		err = cmp.Or(err, ctx.Err())
		if err != nil {
			if err := d.locks.EndMove(ctx); err != nil {
				d.log.Warn("cannot uncordon the host", "error", err)
			}
		}
		return err
	}
	d.shutdowns = d.siteShutdowns(agent, r)
	return r, d.shutdowns.Load()
}
