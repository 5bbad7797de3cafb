package daemon

import (
	"context"
	"fmt"
	"time"

	"roost/appliance/component"
	"roost/appliance/linux"
	"roost/appliance/manager/host"
)

// sitePowerOffLimit lets two stages power off before a UPS cuts its output; see package ups. Unlike the deadline of
// poweroff.target, it includes logind's wait for the kubelet.
const sitePowerOffLimit = 110 * time.Second

// PowerOffAfter cuts the power after a duration.
func PowerOffAfter(ctx context.Context, duration string) error {
	limit, err := time.ParseDuration(duration)
	if err != nil {
		return fmt.Errorf("cannot set the deadline of the power-off: %w", err)
	}
	return linux.Machine{Root: "/"}.PowerOffAfter(ctx, limit)
}

// siteShutdowns returns the part that stops this host's workloads for a shutdown of the site.
func (d *daemon) siteShutdowns(components *component.Agent, restarts *host.Restarts) *host.SiteShutdowns {
	s := &host.SiteShutdowns{Restarts: restarts, Files: d.state, Boot: d.bootID, Log: d.log}
	s.Stop = func(ctx context.Context) []string {
		left := components.Halt(ctx)
		if _, alone := s.Current(); alone { // otherwise the site stops the groups
			d.groups.Halt()
		}
		left = append(left, d.groups.Remaining()...)
		if len(left) > 0 {
			return left
		}
		if err := d.machine.StopUnit(ctx, "volumes.service"); err != nil { // this releases the volumes on Ceph
			return []string{err.Error()}
		}
		return nil
	}
	powerOff := restarts.PowerOff
	restarts.PowerOff = func(ctx context.Context) error {
		if restarts.Held() {
			if err := d.machine.SetPowerOffDeadline(ctx, sitePowerOffLimit); err != nil {
				d.log.Warn("the power-off may take longer than planned", "error", err)
			}
		}
		return powerOff(ctx)
	}
	components.Halted = func() bool { return restarts.Held() || d.replaced.Load() }
	return s
}
