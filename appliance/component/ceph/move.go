package ceph

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"roost/appliance/component"
	"roost/appliance/spec"
	"roost/images/sleep"
)

// A host's daemons move to another storage address when the placement orders it. One of several monitors first leaves
// the cluster, and then joins it again. The only monitor edits its map instead.

// locate sets the addresses of a host in the storage subnet. They are those of its monitor as long as that exists.
func (p *plan) locate(c *spec.Config, host string) {
	p.storage, _ = c.RoleAddress(spec.RoleStorage)
	in := cmp.Or(p.placement.Monitors.On(host), p.placement.Storage.On(host))
	if in == nil || !p.storage.IsValid() {
		return
	}
	if p.monitor, _ = netip.ParseAddr(in.Address); c.Has(in.Address) {
		p.storage = p.monitor
	}
}

// moveSteps returns the step that gives the only monitor the address of the placement.
func (mon *monitorDaemon) moveSteps() []component.Step {
	if !mon.monitor.IsValid() || !mon.keepsMonitor || len(mon.placement.Monitors) > 1 {
		return nil
	}
	moved := func(m monitorState) bool { return len(m.names) == 1 && m.address != mon.monitor }
	check := func(ctx context.Context) error {
		if m := mon.watcher.observeMonitor(ctx); moved(m) {
			return fmt.Errorf("monitor %s is at %s instead of %s", mon.node, m.address, mon.monitor)
		}
		return mon.isInQuorum(ctx)
	}
	apply := func(ctx context.Context) error {
		if !moved(mon.watcher.observeMonitor(ctx)) {
			return nil
		}
		return mon.isolateMonitor(ctx)
	}
	return []component.Step{{Name: "monitor address", Check: check, Apply: apply, Limit: 2 * time.Minute}}
}

// awaitReplicas waits until the data is available without an OSD that is about to move, if it can be. After the only
// monitor has moved, no OSD reaches it, and there is nothing to wait for.
func (rs *restarter) awaitReplicas(ctx context.Context, m member) error {
	if !rs.storage.IsValid() || m.Up == 0 || m.address() == rs.address || len(rs.placement.Monitors) < 2 ||
		!slices.Contains(rs.Machine.Addresses(), m.address().String()) {
		return nil
	}
	for limit := rs.Now().Add(bootTimeout); ; {
		c, err := rs.cache.recentStatus(ctx, 0)
		if err != nil {
			return err
		}
		v := okToStop(ctx, rs.client, rs.node, &restartState{own: []int{m.ID}, cluster: c})
		if !v.incomplete && (!v.osdsNeeded || v.inherent) {
			return nil
		}
		if rs.Now().After(limit) || !sleep.For(ctx, busyMin) {
			return fmt.Errorf("cannot move OSD %d to %s yet: some data has too few other copies; "+
				"see 'ceph health detail'", m.ID, rs.address)
		}
	}
}
