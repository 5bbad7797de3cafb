package ceph

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"roost/appliance/api"
)

// runRepair advances the repair that an operator has ordered for this host. A repair can run again after a restart of
// the daemon, so each one refuses a daemon that works.
func (b *reconciler) runRepair(ctx context.Context) error {
	var last *api.CephRepairResult
	b.update(func() { last = b.repaired })
	if r := b.placement.Repair; r.InForce(b.Now()) && r.Host == b.ID && !last.Ends(r) {
		err := b.repair(ctx, r)
		if errors.Is(err, errJustStopped) || errors.Is(ctx.Err(), context.Canceled) {
			return nil
		}
		result := &api.CephRepairResult{ID: r.ID}
		if err != nil {
			result.Error = err.Error()
		}
		defer b.update(func() { b.repaired = result })
	}
	records, err := b.records()
	for _, o := range records {
		if o.Recreate { // its repair has failed or expired
			err = errors.Join(err, b.editRecord(&o, func(o *osd) { o.Recreate = false }))
		}
	}
	return err
}

func (b *reconciler) repair(ctx context.Context, r *api.CephRepair) error {
	switch {
	case r.Action == api.PruneCeph:
		return b.prune(ctx)
	case r.Action == api.ResetMonitor && b.reached(api.CephMonitors):
		return b.resetMonitor(ctx)
	case !b.reached(api.CephOSDs):
		return errors.New("cannot repair a daemon that waits for the upgrade of Ceph; see 'roost site status'")
	case r.Action != api.RestartOSD && r.Action != api.RecreateOSD:
		return fmt.Errorf("the release of host %s does not support %s; update it first", b.node, r.Action)
	}
	c, err := b.recentStatus(ctx, 0)
	if err != nil {
		return err
	}
	d, err := b.brokenDisk(c, r.OSD)
	switch {
	case err != nil:
		return fmt.Errorf("cannot repair %s: %w", r.OSD, err)
	case r.Action == api.RestartOSD:
		return b.startOSD(ctx, d.record)
	}
	return b.recreateOSD(ctx, d)
}

// brokenDisk returns the disk with a path or the name of an OSD, if it is readable and its OSD is down.
func (b *reconciler) brokenDisk(c *cluster, name string) (disk, error) {
	list, err := b.disks()
	if err != nil {
		return disk{}, err
	}
	i := slices.IndexFunc(list, func(d disk) bool {
		return d.record != nil && d.record.Created && (d.Path == name || osdName(d.record.ID) == name)
	})
	if i < 0 {
		return disk{}, fmt.Errorf("host %s has no such OSD; see 'roost host health %[1]s'", b.node)
	}
	switch d := list[i]; {
	case d.action == recreate:
		return d, nil
	case d.action == refuse:
		return d, d.refused
	case d.action != serve:
		return d, errors.New("it is being removed from the cluster; see 'roost site status'")
	case memberOf(c.OSDs, d.record).Up == 1:
		return d, errors.New("it is up; to empty a disk that works, set leave: true in its entry")
	default:
		return d, nil
	}
}

// recreateOSD purges an OSD and erases its disk, on which the steps then create a new one.
func (b *reconciler) recreateOSD(ctx context.Context, d disk) error {
	o := d.record
	if d.Gone || d.Leave || !slices.Contains(b.spec.Disks, d.CephDisk) || o.Encrypted && !b.encrypts(d.CephDisk) {
		return fmt.Errorf("cannot recreate %s: disk %s needs an entry without gone and leave, and with encrypt if "+
			"it is encrypted; see 'roost site config'", osdName(o.ID), d.Path)
	}
	if err := b.editRecord(o, func(o *osd) { o.Recreate, o.Path = true, d.Path }); err != nil {
		return err
	}
	if err := b.removeUnits(ctx, o); err != nil {
		return err
	}
	c, err := b.recentStatus(ctx, 0)
	if err != nil {
		return err
	}
	if placed := c.find(o.UUID); placed != nil {
		if err := b.checkLastCopy(ctx, c, *placed); errors.Is(err, errLastCopy) {
			return fmt.Errorf("cannot recreate %s: it %w; restore the other OSDs first, see 'ceph health detail'",
				osdName(o.ID), err)
		} else if err != nil {
			return err
		}
		args := b.asBootstrap("osd", "purge", strconv.Itoa(placed.ID), "--yes-i-really-mean-it")
		if err := b.change(ctx, args...); err != nil {
			return err
		}
	}
	found, err := b.inspectDisk(o.Path) // the path may belong to another disk by now
	if found.is(o) {
		err = b.wipe(o)
	}
	if err != nil {
		return err
	}
	return b.deleteRecord(o)
}

// resetMonitor renames the database of this host's monitor. The steps then copy that of the others.
func (b *reconciler) resetMonitor(ctx context.Context) error {
	const failed, rebuild = "cannot reset the monitor of host %s: ", "'roost ceph rebuild --force'"
	switch {
	case !b.keepsMonitor:
		return fmt.Errorf(failed+"it has none; see 'roost site status'", b.node)
	case b.onlyMonitor():
		return fmt.Errorf(failed+"it is the only one; if it is damaged, run "+rebuild, b.node)
	}
	switch c, err := b.recentStatus(ctx, 0); {
	case err != nil:
		return fmt.Errorf(failed+"the others have no quorum; start their hosts, or run "+rebuild+" (%w)", b.node, err)
	case slices.Contains(c.Quorum, b.node):
		return fmt.Errorf(failed+"it is in the quorum, and needs no repair", b.node)
	}
	return b.setAside(ctx, "damaged")
}
