package ceph

import (
	"context"
	"errors"
	"slices"
	"time"

	"roost/appliance/component"
)

// The monitor of Ceph 18 aborts if more OSDs are down than are in. It counts an OSD that has never booted as down if
// that is marked in, but not among those that are in (OSDMap::check_health). A new OSD is therefore marked out before
// it enters the CRUSH map, and Ceph marks it in when it boots. Any number of hosts can then create OSDs together, or
// vanish while they do. The OSD map may still have a new OSD that is in, so no OSD restarts until those have booted.

// restarter restarts the OSDs whose configuration has changed.
type restarter struct {
	plan
	runner
	client    *cephClient
	cache     *statusCache
	inventory *inventory
	osds      *osdDaemons
	Now       func() time.Time
}

// bootTimeout is how long to wait for an OSD to boot.
const bootTimeout = 2 * time.Minute

// isNew reports whether the OSD is in, but has never booted.
func (m member) isNew() bool { return m.In == 1 && slices.Contains(m.State, "new") }

// markOut marks an OSD out that has not been formatted yet.
func (ds *osdDaemons) markOut(ctx context.Context, o *osd) error {
	if err := ds.writeCredentials(o); err != nil {
		return err
	}
	return ds.client.As(ds.asOSD(o)).Do(ctx, MarkOut(o.ID))
}

// awaitOSDs polls the OSD map until it meets a condition, and returns it. It gives up without an error after limit, so
// that a dead OSD of another host does not block this one.
func (rs *restarter) awaitOSDs(ctx context.Context, limit time.Duration, met func([]member) bool) ([]member, error) {
	timeout := time.After(limit)
	for {
		dump, err := rs.client.AsBootstrap().OSDMap(ctx)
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
func (rs *restarter) outdatedOSDs(ctx context.Context) (outdated []*osd, reason error) {
	list, err := rs.inventory.disks()
	if err != nil {
		return nil, err
	}
	for _, d := range list {
		if d.action != serve {
			continue
		}
		if err := rs.runs(ctx, d.record.unit()); errors.Is(err, component.ErrOutdated) {
			outdated, reason = append(outdated, d.record), err
		}
	}
	return outdated, reason
}

func (rs *restarter) hasCurrentOSDs(ctx context.Context) error {
	_, reason := rs.outdatedOSDs(ctx)
	return reason
}

// restartOSDs restarts the outdated OSDs one at a time, so that the other disks keep serving the data.
func (rs *restarter) restartOSDs(ctx context.Context) error {
	outdated, _ := rs.outdatedOSDs(ctx) // the check reports errors
	noneNew := func(osds []member) bool { return !slices.ContainsFunc(osds, member.isNew) }
	created := rs.Now().Add(formatTimeout + bootTimeout) // by then a creation has succeeded or failed
	for _, o := range outdated {
		before, err := rs.awaitOSDs(ctx, created.Sub(rs.Now()), noneNew)
		if err != nil {
			return err
		}
		if err := rs.awaitReplicas(ctx, memberOf(before, o)); err != nil {
			return err
		}
		rs.cache.invalidate()
		if err := rs.osds.startOSD(ctx, o); err != nil {
			return err
		}
		booted := func(osds []member) bool {
			m := memberOf(osds, o)
			return m.Up == 1 && m.UpFrom > memberOf(before, o).UpFrom
		}
		if _, err := rs.awaitOSDs(ctx, bootTimeout, booted); err != nil {
			return err
		}
	}
	return nil
}

func memberOf(osds []member, o *osd) member {
	if i := slices.IndexFunc(osds, func(m member) bool { return m.ID == o.ID }); i >= 0 {
		return osds[i]
	}
	return member{}
}
