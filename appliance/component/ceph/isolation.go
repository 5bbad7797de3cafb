package ceph

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"roost/appliance/api"
	"roost/appliance/component"
)

// isolatedAddresses returns the addresses of the isolations that are in force, or of the others.
func (p plan) isolatedAddresses(inForce bool) (list []netip.Addr) {
	for _, i := range p.placement.Isolations {
		if i.InForce() == inForce {
			list = append(list, parseAddresses(i.Addresses)...)
		}
	}
	return list
}

// unlifted returns the addresses of returned hosts that are still blocklisted; none if c is nil. The ledger does not
// have them if a former coordinator has added one late.
func (p plan) unlifted(c *cluster) []netip.Addr {
	desired := p.desiredBlocklist()
	return slices.DeleteFunc(p.isolatedAddresses(false),
		func(a netip.Addr) bool {
			return c == nil || c.blocklistedUntil(a).IsZero() || slices.Contains(desired, a)
		})
}

// isolate completes Ceph's stages of the isolations, once the blocklist is set. Lifting needs only the monitors, which
// serve a blocklisted host too, so a host can lift its own entries.
func (b *reconciler) isolate(ctx context.Context) (err error) {
	var pending []api.Isolation
	for _, i := range b.placement.Isolations {
		switch i.State {
		case api.Lifting:
			b.Complete(i)
		case api.Blocklisting:
			pending, err = append(pending, i), errors.Join(err, b.markDown(ctx, i))
		}
	}
	if err == nil && len(pending) > 0 {
		err = b.checkEpochs(ctx, "")
	}
	if err != nil {
		return err
	}
	for _, i := range pending {
		b.Complete(i)
	}
	b.failManagers(ctx)
	return nil
}

// markDown marks the OSDs of a fenced host down. It does so once, because those that still run join again.
func (b *reconciler) markDown(ctx context.Context, i api.Isolation) error {
	c, err := b.clusterStatus(ctx)
	if err != nil {
		return err
	}
	up := slices.DeleteFunc(c.osdsOn(i.Name), func(o placedOSD) bool { return o.Up == 0 })
	if len(up) == 0 || b.seen.remembers("down "+i.Fence) {
		return nil
	}
	if b.spec.SingleCopyWrites && c.isAlone(i.Name) {
		return fmt.Errorf("cannot mark the OSDs of %s down before min_size is raised", i.Name)
	}
	if err = b.change(ctx, append([]string{"osd", "down"}, idsOf(up)...)...); err == nil {
		b.seen.remember("down " + i.Fence)
	}
	return err
}

// failManagers lets a standby replace the manager of a fenced host, because mounting a shared volume needs one.
func (b *reconciler) failManagers(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	for _, i := range b.placement.Isolations {
		if i.State == api.Evicting && b.placement.Managers.Has(i.Host) && !b.seen.remember("fail "+i.Fence) {
			_, _ = b.ceph(ctx, nil, "mgr", "fail", i.Name) // otherwise the monitors do so after 30 s
		}
	}
}

// aroundOSDs returns the steps of the OSDs with the start of the manager. That comes first, unless the host is
// blocklisted: then it waits, and with it the metadata server and the gateway. OSDs are not affected by the blocklist.
func (b *reconciler) aroundOSDs(osds []component.Step) []component.Step {
	early := b.startManager()
	runs := early.Check
	early.Check = func(ctx context.Context) error {
		if err := runs(ctx); err != nil && b.mayStartManager(ctx) == nil {
			return err
		}
		return nil
	}
	wait := component.Step{Name: "blocklist", Check: b.mayStartManager, Limit: 10 * time.Minute}
	return slices.Concat([]component.Step{early}, osds, []component.Step{wait, b.startManager()})
}

// mayStartManager returns nil if the manager is running, or this host is not blocklisted. It reads the OSD map, because
// a host boots with the placement from before its fence.
func (b *reconciler) mayStartManager(ctx context.Context) error {
	if state, _ := b.Machine.UnitState(ctx, b.managerUnit().Name); state == "active" || state == "activating" {
		return nil
	}
	c, err := b.clusterStatus(ctx)
	if err == nil && !c.blocklistedUntil(b.address).IsZero() {
		b.recordHealth(false) // poll more often
		return fmt.Errorf("waiting for the site to take %s off Ceph's blocklist; see 'roost host show %s'",
			b.address, b.node)
	}
	return err
}
