package osd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"roost/appliance/component"
	"roost/appliance/component/ceph/client"
	"roost/appliance/component/ceph/plan"
	"roost/appliance/component/ceph/restart"
	"roost/appliance/component/ceph/units"
	"roost/images/sleep"
)

// The monitor of Ceph 18 aborts if more OSDs are down than are in. It counts an OSD that has never booted as down if
// that is marked in, but not among those that are in (OSDMap::check_health). A new OSD is therefore marked out before
// it enters the CRUSH map, and Ceph marks it in when it boots. Any number of hosts can then create OSDs together, or
// vanish while they do. The OSD map may still have a new OSD that is in, so no OSD restarts until those have booted.

// Restarter restarts the OSDs whose configuration has changed.
type Restarter struct {
	plan.Plan
	units.Runner
	Client    *client.Client
	Cache     *client.Cache
	Inventory *Inventory
	OSDs      *Daemons
	Now       func() time.Time
}

// BootTimeout is how long to wait for an OSD to boot.
const BootTimeout = 2 * time.Minute

// awaitOSDs polls the OSD map until it meets a condition, and returns it. It gives up without an error after limit, so
// that a dead OSD of another host does not block this one.
func (rs *Restarter) awaitOSDs(
	ctx context.Context, limit time.Duration, met func([]client.OSD) bool,
) ([]client.OSD, error) {
	timeout := time.After(limit)
	for {
		dump, err := rs.Client.AsBootstrap().OSDMap(ctx)
		if err != nil || met(dump.OSDs) {
			return dump.OSDs, err
		}
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-timeout:
			return dump.OSDs, nil
		case <-time.After(2 * time.Second):
		}
	}
}

// outdatedOSDs returns the OSDs that run with an outdated configuration, and the reason for the last one.
func (rs *Restarter) outdatedOSDs(ctx context.Context) (outdated []*Record, reason error) {
	list, err := rs.Inventory.Disks()
	if err != nil {
		return nil, err
	}
	for _, d := range list {
		if d.Action != serve {
			continue
		}
		if err := rs.Runs(ctx, d.Record.Unit()); errors.Is(err, component.ErrOutdated) {
			outdated = append(outdated, d.Record)
			reason = err
		}
	}
	return outdated, reason
}

// HasCurrentOSDs returns nil if no OSD runs with an outdated configuration.
func (rs *Restarter) HasCurrentOSDs(ctx context.Context) error {
	_, reason := rs.outdatedOSDs(ctx)
	return reason
}

// RestartOSDs restarts the outdated OSDs one at a time, so that the other disks keep serving the data.
func (rs *Restarter) RestartOSDs(ctx context.Context) error {
	outdated, _ := rs.outdatedOSDs(ctx) // the check reports errors
	noneNew := func(osds []client.OSD) bool { return !slices.ContainsFunc(osds, client.OSD.IsNew) }
	created := rs.Now().Add(formatTimeout + BootTimeout) // by then a creation has succeeded or failed
	for _, o := range outdated {
		before, err := rs.awaitOSDs(ctx, created.Sub(rs.Now()), noneNew)
		if err != nil {
			return err
		}
		if err := rs.awaitReplicas(ctx, MemberOf(before, o)); err != nil {
			return err
		}
		rs.Cache.Invalidate()
		if err := rs.OSDs.StartOSD(ctx, o); err != nil {
			return err
		}
		booted := func(osds []client.OSD) bool {
			m := MemberOf(osds, o)
			return m.Up == 1 && m.UpFrom > MemberOf(before, o).UpFrom
		}
		if _, err := rs.awaitOSDs(ctx, BootTimeout, booted); err != nil {
			return err
		}
	}
	return nil
}

// awaitReplicas waits until the data is available without an OSD that is about to move, if it can be. After the only
// monitor has moved, no OSD reaches it, and there is nothing to wait for.
func (rs *Restarter) awaitReplicas(ctx context.Context, m client.OSD) error {
	if !rs.Storage.IsValid() || m.Up == 0 || m.IP() == rs.Address || len(rs.Placement.Monitors) < 2 ||
		!slices.Contains(rs.Machine.Addresses(), m.IP().String()) {
		return nil
	}
	for limit := rs.Now().Add(BootTimeout); ; {
		c, err := rs.Cache.Recent(ctx, 0)
		if err != nil {
			return err
		}
		v := restart.OkToStop(ctx, rs.Client, rs.Node, &restart.State{Own: []int{m.ID}, Cluster: c})
		if !v.Incomplete && (!v.OSDsNeeded || v.Inherent) {
			return nil
		}
		if rs.Now().After(limit) || !sleep.For(ctx, 2*time.Second) {
			return fmt.Errorf("cannot move OSD %d to %s yet: some data has too few other copies; "+
				"see 'ceph health detail'", m.ID, rs.Address)
		}
	}
}
