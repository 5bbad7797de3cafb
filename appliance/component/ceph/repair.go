package ceph

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"roost/appliance/api"
)

// repairer does the work of [upkeep] that does not concern the OSDs alone: repairs, cache sizes and unused files.
type repairer struct {
	plan
	runner
	cache    *statusCache
	records  *recordStore
	sockets  sockets
	osds     *osdDaemons
	remover  *remover
	daemon   *monitorDaemon
	version  seriesGuard
	repaired *atomic.Pointer[api.CephRepairResult] // result of the last repair
	Now      func() time.Time
}

// runRepair advances the repair that an operator has ordered for this host. A repair can run again after a restart of
// the daemon, so each one refuses a daemon that works.
func (rp *repairer) runRepair(ctx context.Context) error {
	last := rp.repaired.Load()
	if r := rp.placement.Repair; r.InForce(rp.Now()) && r.Host == rp.hostID && !last.Ends(r) {
		err := rp.repair(ctx, r)
		if errors.Is(err, errJustStopped) || errors.Is(ctx.Err(), context.Canceled) {
			return nil
		}
		result := &api.CephRepairResult{ID: r.ID}
		if err != nil {
			result.Error = err.Error()
		}
		defer rp.repaired.Store(result)
	}
	records, err := rp.records.all()
	for _, o := range records {
		if o.Recreate { // its repair has failed or expired
			err = errors.Join(err, rp.records.editRecord(&o, func(o *osd) { o.Recreate = false }))
		}
	}
	return err
}

func (rp *repairer) repair(ctx context.Context, r *api.CephRepair) error {
	switch {
	case r.Action == api.PruneCeph:
		return rp.prune(ctx)
	case r.Action == api.ResetMonitor && rp.version.reached(api.CephMonitors):
		return rp.daemon.resetMonitor(ctx)
	case !rp.version.reached(api.CephOSDs):
		return errors.New("cannot repair a daemon that waits for the upgrade of Ceph; see 'roost site status'")
	case r.Action != api.RestartOSD && r.Action != api.RecreateOSD:
		return fmt.Errorf("the release of host %s does not support %s; update it first", rp.node, r.Action)
	}
	c, err := rp.cache.recentStatus(ctx, 0)
	if err != nil {
		return err
	}
	d, err := rp.remover.brokenDisk(c, r.OSD)
	switch {
	case err != nil:
		return fmt.Errorf("cannot repair %s: %w", r.OSD, err)
	case r.Action == api.RestartOSD:
		return rp.osds.startOSD(ctx, d.record)
	}
	return rp.remover.recreateOSD(ctx, d)
}

// brokenDisk returns the disk with a path or the name of an OSD, if it is readable and its OSD is down.
func (rm *remover) brokenDisk(c *cluster, name string) (disk, error) {
	list, err := rm.inventory.disks()
	if err != nil {
		return disk{}, err
	}
	i := slices.IndexFunc(list, func(d disk) bool {
		return d.record != nil && d.record.Created && (d.Path == name || osdName(d.record.ID) == name)
	})
	if i < 0 {
		return disk{}, fmt.Errorf("host %s has no such OSD; see 'roost host health %[1]s'", rm.node)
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
func (rm *remover) recreateOSD(ctx context.Context, d disk) error {
	o := d.record
	if d.Gone || d.Leave || !slices.Contains(rm.spec.Disks, d.CephDisk) ||
		o.Encrypted && !rm.inventory.encrypts(d.CephDisk) {
		return fmt.Errorf("cannot recreate %s: disk %s needs an entry without gone and leave, and with encrypt if "+
			"it is encrypted; see 'roost site config'", osdName(o.ID), d.Path)
	}
	if err := rm.records.editRecord(o, func(o *osd) { o.Recreate, o.Path = true, d.Path }); err != nil {
		return err
	}
	if err := rm.osds.removeUnits(ctx, o); err != nil {
		return err
	}
	c, err := rm.cache.recentStatus(ctx, 0)
	if err != nil {
		return err
	}
	if placed := c.find(o.UUID); placed != nil {
		if err := rm.client.checkLastCopy(ctx, c, rm.Now(), *placed); errors.Is(err, errLastCopy) {
			return fmt.Errorf("cannot recreate %s: it %w; restore the other OSDs first, see 'ceph health detail'",
				osdName(o.ID), err)
		} else if err != nil {
			return err
		}
		if err := rm.cache.change(ctx, ForcePurgeOSD(placed.ID).As(rm.client.Bootstrap)); err != nil {
			return err
		}
	}
	found, err := rm.inspector.inspectDisk(o.Path) // the path may belong to another disk by now
	if o.isOn(found) {
		err = rm.inspector.wipe(o.Path, o.UUID)
	}
	if err != nil {
		return err
	}
	return rm.records.deleteRecord(o)
}

// resetMonitor renames the database of this host's monitor. The steps then copy that of the others.
func (mon *monitorDaemon) resetMonitor(ctx context.Context) error {
	const failed, rebuild = "cannot reset the monitor of host %s: ", "'roost ceph rebuild --force'"
	switch {
	case !mon.keepsMonitor:
		return fmt.Errorf(failed+"it has none; see 'roost site status'", mon.node)
	case mon.onlyMonitor():
		return fmt.Errorf(failed+"it is the only one; if it is damaged, run "+rebuild, mon.node)
	}
	switch c, err := mon.cache.recentStatus(ctx, 0); {
	case err != nil:
		return fmt.Errorf(failed+"the others have no quorum; start their hosts, or run "+rebuild+" (%w)", mon.node, err)
	case slices.Contains(c.Quorum, mon.node):
		return fmt.Errorf(failed+"it is in the quorum, and needs no repair", mon.node)
	}
	return mon.setAside(ctx, "damaged")
}
