package daemon

import (
	"context"

	"roost/appliance/component"
	"roost/appliance/manager/host"
)

// siteShutdowns returns the part that stops this host's workloads for a shutdown of the site.
func (d *daemon) siteShutdowns(components *component.Agent, restarts *host.Restarts) *host.SiteShutdowns {
	s := &host.SiteShutdowns{Restarts: restarts, Files: d.state, Boot: d.bootID, Log: d.log}
	s.Stop = func(ctx context.Context) []string {
		if left := append(components.Halt(ctx), d.groups.Remaining()...); len(left) > 0 { // the site stops groups
			return left
		}
		if err := d.machine.StopUnit(ctx, "volumes.service"); err != nil { // this releases the volumes on Ceph
			return []string{err.Error()}
		}
		return nil
	}
	components.Halted = restarts.Held
	return s
}
