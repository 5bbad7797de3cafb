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
func (b *reconciler) moveSteps() []component.Step {
	if !b.monitor.IsValid() || !b.keepsMonitor || len(b.placement.Monitors) > 1 {
		return nil
	}
	moved := func(m monitorState) bool { return len(m.names) == 1 && m.address != b.monitor }
	check := func(ctx context.Context) error {
		if m := b.observeMonitor(ctx); moved(m) {
			return fmt.Errorf("monitor %s is at %s instead of %s", b.node, m.address, b.monitor)
		}
		return b.isInQuorum(ctx)
	}
	apply := func(ctx context.Context) error {
		if !moved(b.observeMonitor(ctx)) {
			return nil
		}
		return b.isolateMonitor(ctx)
	}
	return []component.Step{{Name: "monitor address", Check: check, Apply: apply, Limit: 2 * time.Minute}}
}

// awaitReplicas waits until the data is available without an OSD that is about to move, if it can be. After the only
// monitor has moved, no OSD reaches it, and there is nothing to wait for.
func (b *reconciler) awaitReplicas(ctx context.Context, m member) error {
	if !b.storage.IsValid() || m.Up == 0 || m.address() == b.address || len(b.placement.Monitors) < 2 ||
		!slices.Contains(b.Machine.Addresses(), m.address().String()) {
		return nil
	}
	for limit := b.Now().Add(bootTimeout); ; {
		c, err := b.recentStatus(ctx, 0)
		if err != nil {
			return err
		}
		v := b.okToStop(ctx, &restartState{own: []int{m.ID}, cluster: c})
		if !v.incomplete && (!v.osdsNeeded || v.inherent) {
			return nil
		}
		if b.Now().After(limit) || !sleep.For(ctx, busyMin) {
			return fmt.Errorf("cannot move OSD %d to %s yet: some data has too few other copies; "+
				"see 'ceph health detail'", m.ID, b.address)
		}
	}
}
