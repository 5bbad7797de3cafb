package ceph

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"roost/appliance/api"
	"roost/appliance/component/ceph/client"
	"roost/appliance/component/ceph/monitor"
	"roost/appliance/component/ceph/osd"
	"roost/appliance/component/ceph/plan"
	"roost/appliance/component/ceph/units"
)

// repairer runs an operator's repairs, resizes the caches of daemons, and deletes unused files, for [upkeep].
type repairer struct {
	plan.Plan
	units.Runner
	cache    *client.Cache
	records  *osd.Store
	sockets  client.Sockets
	osds     *osd.Daemons
	remover  *osd.Remover
	monitor  *monitor.Daemon
	version  seriesGuard
	repaired *atomic.Pointer[api.CephRepairResult] // result of the last repair
	Now      func() time.Time
}

// runRepair advances the repair that an operator has ordered for this host. A repair can run again after a restart of
// the daemon, so each one refuses a daemon that works.
func (rp *repairer) runRepair(ctx context.Context) error {
	last := rp.repaired.Load()
	if r := rp.Placement.Repair; r.InForce(rp.Now()) && r.Host == rp.HostID && !last.Ends(r) {
		err := rp.repair(ctx, r)
		if errors.Is(err, client.ErrJustStopped) || errors.Is(ctx.Err(), context.Canceled) {
			return nil
		}
		result := &api.CephRepairResult{ID: r.ID}
		if err != nil {
			result.Error = err.Error()
		}
		defer rp.repaired.Store(result)
	}
	records, err := rp.records.All()
	for _, o := range records {
		if o.Recreate { // its repair has failed or expired
			err = errors.Join(err, rp.records.Edit(&o, func(o *osd.Record) { o.Recreate = false }))
		}
	}
	return err
}

func (rp *repairer) repair(ctx context.Context, r *api.CephRepair) error {
	switch {
	case r.Action == api.PruneCeph:
		return rp.prune(ctx)
	case r.Action == api.ResetMonitor && rp.version.reached(api.CephMonitors):
		return rp.monitor.Reset(ctx)
	case !rp.version.reached(api.CephOSDs):
		return errors.New("cannot repair a daemon that waits for the upgrade of Ceph; see 'roost site status'")
	case r.Action != api.RestartOSD && r.Action != api.RecreateOSD:
		return fmt.Errorf("the release of host %s does not support %s; update it first", rp.Node, r.Action)
	}
	c, err := rp.cache.Recent(ctx, 0)
	if err != nil {
		return err
	}
	d, err := rp.remover.BrokenDisk(c, r.OSD)
	switch {
	case err != nil:
		return fmt.Errorf("cannot repair %s: %w", r.OSD, err)
	case r.Action == api.RestartOSD:
		return rp.osds.StartOSD(ctx, d.Record)
	}
	return rp.remover.RecreateOSD(ctx, d)
}
