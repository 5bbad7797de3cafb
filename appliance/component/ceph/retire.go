package ceph

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"roost/appliance/api"
	"roost/appliance/spec"
)

// checkRemaining returns nil if the other OSDs can hold all data without the leaving ones.
func checkRemaining(p plan, c *cluster, leaving []placedOSD) error {
	for _, tier := range tiersOf(p, c) {
		r, hosts := targetOf(p, tier).replication, tier.storageHosts(leaving...)
		if err := r.check(hosts, tier.stored()); err != nil && slices.ContainsFunc(leaving, tier.uses) {
			return tier.qualify(r.withRepair(err, hosts, tier.stored()))
		}
	}
	return nil
}

// retireDisks advances the retirement of this host's disks that have leave set, and undoes it for the others. It
// returns the operations in progress.
func (rm *remover) retireDisks(ctx context.Context) (operations []api.Operation, err error) {
	records, err := rm.records.all()
	due := slices.ContainsFunc(rm.spec.On(rm.node), func(d spec.CephDisk) bool { return d.Leave })
	for _, o := range records {
		due = due || o.Weight > 0
	}
	if err != nil || !due {
		return nil, err
	}
	list, err := rm.inventory.disks()
	if err != nil {
		return nil, err
	}
	var errs []error
	for _, d := range list {
		if d.action != serve && d.action != retire || !d.Leave && d.record.Weight == 0 {
			continue
		}
		if !d.Leave {
			errs = append(errs, rm.cancelRetirement(ctx, d.record))
			continue
		}
		op := api.Operation{Kind: "retire-disk", Subject: rm.node + ":" + d.Path, Step: "moving data to other disks"}
		errs, operations = append(errs, rm.retireDisk(ctx, d, list, &op)), append(operations, op)
	}
	return operations, errors.Join(errs...)
}

// retireDisk takes the next step for a disk, and describes it in op. all are the disks of this host.
func (rm *remover) retireDisk(ctx context.Context, d disk, all []disk, op *api.Operation) error {
	if d.record.Retired {
		op.Step = "purging its OSD"
		return rm.purgeRetired(ctx, d.record)
	}
	c, err := rm.cache.clusterStatus(ctx)
	if err != nil {
		return err
	}
	o := c.find(d.record.UUID)
	if o == nil || o.host != rm.node { // it has not started yet, or was purged; the steps see to both
		return nil
	}
	if d.record.Weight == 0 {
		// It has no weight if the host was reinstalled, or is draining.
		weight := cmp.Or(o.weight, int(d.found.size/weightUnit), 1)
		if err := rm.records.editRecord(d.record, func(o *osd) { o.Weight = weight }); err != nil {
			return err
		}
	}
	if o.weight == 0 {
		op.Progress = c.progress()
		if safe, err := rm.client.SafeToDestroy(ctx, *o); err != nil {
			return err
		} else if safe && c.all("clean") { // otherwise the manager refuses to purge it once it has stopped
			return rm.records.editRecord(d.record, func(o *osd) { o.Retired = true })
		}
	}
	var leaving []placedOSD
	starting := false // such as the disk that replaces this one
	for _, other := range all {
		var o *placedOSD
		if other.record != nil {
			o = c.find(other.record.UUID)
		}
		if o != nil && other.Leave {
			leaving = append(leaving, *o)
		}
		starting = starting || other.action == create || other.action == drop ||
			other.action == serve && o != nil && slices.Contains(o.State, "new")
	}
	if err := checkRemaining(rm.plan, c, leaving); err != nil && starting {
		op.Step = "waiting for a new OSD"
		return nil
	} else if err != nil {
		op.Blocker = fmt.Sprintf("the data cannot leave disk %s: %v", d.Path, err)
		return nil
	}
	if o.weight == 0 {
		return nil
	}
	return rm.cache.change(ctx, Reweight(o.ID, 0).As(rm.osds.asOSD(d.record)))
}

// purgeRetired stops and purges an OSD that had no more data. The manager verifies that again.
func (rm *remover) purgeRetired(ctx context.Context, o *osd) error {
	if err := rm.osds.removeUnits(ctx, o); err != nil {
		return err
	}
	c, err := rm.cache.recentStatus(ctx, 0)
	if err != nil {
		return err
	}
	if placed := c.find(o.UUID); placed != nil {
		if err := rm.cache.change(ctx, PurgeOSD(placed.ID).As(rm.client.Bootstrap)); err != nil {
			return err
		}
	}
	if _, err := rm.cache.recentStatus(ctx, 0); err != nil { // so that the steps do not adopt it again
		return err
	}
	return rm.records.deleteRecord(o)
}

// cancelRetirement gives an OSD its former weight.
func (rm *remover) cancelRetirement(ctx context.Context, o *osd) error {
	c, err := rm.cache.recentStatus(ctx, 0)
	if err != nil {
		return err
	}
	if placed := c.find(o.UUID); placed != nil && placed.weight == 0 {
		if err := rm.cache.change(ctx, Reweight(o.ID, o.Weight).As(rm.osds.asOSD(o))); err != nil {
			return err
		}
	}
	return rm.records.editRecord(o, func(o *osd) { o.Weight, o.Retired = 0, false })
}
