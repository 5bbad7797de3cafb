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
func isolatedAddresses(p plan, inForce bool) (list []netip.Addr) {
	for _, i := range p.placement.Isolations {
		if i.InForce() == inForce {
			list = append(list, parseAddresses(i.Addresses)...)
		}
	}
	return list
}

// unlifted returns the addresses of returned hosts that are still blocklisted; none if c is nil. The ledger does not
// have them if a former coordinator has added one late.
func unlifted(p plan, c *cluster) []netip.Addr {
	desired := desiredBlocklist(p)
	return slices.DeleteFunc(isolatedAddresses(p, false),
		func(a netip.Addr) bool {
			return c == nil || c.blocklistedUntil(a).IsZero() || slices.Contains(desired, a)
		})
}

// isolate completes Ceph's stages of the isolations, once the blocklist is set. Lifting needs only the monitors, which
// serve a blocklisted host too, so a host can lift its own entries.
func (bl *blocklister) isolate(ctx context.Context) (err error) {
	var pending []api.Isolation
	for _, i := range bl.placement.Isolations {
		switch i.State {
		case api.Lifting:
			bl.Complete(i)
		case api.Blocklisting:
			pending, err = append(pending, i), errors.Join(err, bl.markDown(ctx, i))
		}
	}
	if err == nil && len(pending) > 0 {
		err = bl.checkEpochs(ctx, "")
	}
	if err != nil {
		return err
	}
	for _, i := range pending {
		bl.Complete(i)
	}
	bl.failManagers(ctx)
	return nil
}

// markDown marks the OSDs of a fenced host down. It does so once, because those that still run join again.
func (bl *blocklister) markDown(ctx context.Context, i api.Isolation) error {
	c, err := bl.cache.clusterStatus(ctx)
	if err != nil {
		return err
	}
	up := slices.DeleteFunc(c.osdsOn(i.Name), func(o placedOSD) bool { return o.Up == 0 })
	if len(up) == 0 || bl.markedDown[i.Fence] {
		return nil
	}
	if bl.spec.SingleCopyWrites && isAlone(c, i.Name) {
		return fmt.Errorf("cannot mark the OSDs of %s down before min_size is raised", i.Name)
	}
	if err = bl.cache.change(ctx, MarkDown(idsOf(up))); err == nil {
		bl.markedDown[i.Fence] = true
	}
	return err
}

// failManagers lets a standby replace the manager of a fenced host, because mounting a shared volume needs one.
func (bl *blocklister) failManagers(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	for _, i := range bl.placement.Isolations {
		if i.State == api.Evicting && bl.placement.Managers.Has(i.Host) && !bl.failed[i.Fence] {
			bl.failed[i.Fence] = true
			_ = bl.client.Do(ctx, FailDaemon("mgr", i.Name)) // otherwise the monitors do so after 30 s
		}
	}
}

// aroundOSDs returns the steps of the OSDs with the start of the manager. That comes first, unless the host is
// blocklisted: then it waits, and with it the metadata server and the gateway. OSDs are not affected by the blocklist.
func (s *services) aroundOSDs(osds []component.Step) []component.Step {
	early := s.startManager()
	runs := early.Check
	early.Check = func(ctx context.Context) error {
		if err := runs(ctx); err != nil && s.mayStartManager(ctx) == nil {
			return err
		}
		return nil
	}
	wait := component.Step{Name: "blocklist", Check: s.mayStartManager, Limit: 10 * time.Minute}
	return slices.Concat([]component.Step{early}, osds, []component.Step{wait, s.startManager()})
}

// mayStartManager returns nil if the manager is running, or this host is not blocklisted. It reads the OSD map, because
// a host boots with the placement from before its fence.
func (s *services) mayStartManager(ctx context.Context) error {
	if state, _ := s.Machine.UnitState(ctx, managerUnit(s.plan).Name); state == "active" || state == "activating" {
		return nil
	}
	c, err := s.cache.clusterStatus(ctx)
	if err == nil && !c.blocklistedUntil(s.address).IsZero() {
		s.cache.recordHealth(false) // poll more often
		return fmt.Errorf("waiting for the site to take %s off Ceph's blocklist; see 'roost host show %s'",
			s.address, s.node)
	}
	return err
}
