package osd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"roost/appliance/api"
	"roost/appliance/component/ceph/client"
	"roost/appliance/component/ceph/replication"
	"roost/appliance/spec"
)

// RetireDisks advances the retirement of this host's disks that have leave set, and undoes it for the others. It
// returns the operations in progress.
func (rm *Remover) RetireDisks(ctx context.Context) (operations []api.Operation, err error) {
	records, err := rm.Records.All()
	due := slices.ContainsFunc(rm.Spec.On(rm.Node), func(d spec.CephDisk) bool { return d.Leave })
	for _, o := range records {
		due = due || o.Weight > 0
	}
	if err != nil || !due {
		return nil, err
	}
	list, err := rm.Inventory.Disks()
	if err != nil {
		return nil, err
	}
	var errs []error
	for _, d := range list {
		if d.Action != serve && d.Action != retire || !d.Leave && d.Record.Weight == 0 {
			continue
		}
		if !d.Leave {
			errs = append(errs, rm.cancelRetirement(ctx, d.Record))
			continue
		}
		op := api.Operation{Kind: "retire-disk", Subject: rm.Node + ":" + d.Path, Step: "moving data to other disks"}
		errs = append(errs, rm.retireDisk(ctx, d, list, &op))
		operations = append(operations, op)
	}
	return operations, errors.Join(errs...)
}

// retireDisk takes the next step for a disk, and describes it in op. all are the disks of this host.
func (rm *Remover) retireDisk(ctx context.Context, d Disk, all []Disk, op *api.Operation) error {
	if d.Record.Retired {
		op.Step = "purging its OSD"
		return rm.purgeRetired(ctx, d.Record)
	}
	c, err := rm.Cache.Status(ctx)
	if err != nil {
		return err
	}
	o := c.Find(d.Record.UUID)
	if o == nil || o.Host != rm.Node { // it has not started yet, or was purged; the steps see to both
		return nil
	}
	if d.Record.Weight == 0 {
		// It has no weight if the host was reinstalled, or is draining.
		weight := cmp.Or(o.Weight, int(d.Found.Size/client.WeightUnit), 1)
		if err := rm.Records.Edit(d.Record, func(o *Record) { o.Weight = weight }); err != nil {
			return err
		}
	}
	if o.Weight == 0 {
		op.Progress = c.Progress()
		if safe, err := rm.Client.SafeToDestroy(ctx, *o); err != nil {
			return err
		} else if safe && c.AllGroups("clean") { // otherwise the manager refuses to purge it once it has stopped
			return rm.Records.Edit(d.Record, func(o *Record) { o.Retired = true })
		}
	}
	var leaving []client.PlacedOSD
	starting := false // such as the disk that replaces this one
	for _, other := range all {
		var o *client.PlacedOSD
		if other.Record != nil {
			o = c.Find(other.Record.UUID)
		}
		if o != nil && other.Leave {
			leaving = append(leaving, *o)
		}
		starting = starting || other.Action == create || other.Action == drop ||
			other.Action == serve && o != nil && slices.Contains(o.State, "new")
	}
	if err := replication.CheckRemaining(rm.Plan, c, leaving); err != nil && starting {
		op.Step = "waiting for a new OSD"
		return nil
	} else if err != nil {
		op.Blocker = fmt.Sprintf("the data cannot leave disk %s: %v", d.Path, err)
		return nil
	}
	if o.Weight == 0 {
		return nil
	}
	return rm.Cache.Change(ctx, client.Reweight(o.ID, 0).As(rm.OSDs.asOSD(d.Record)))
}

// purgeRetired stops and purges an OSD that had no more data. The manager verifies that again.
func (rm *Remover) purgeRetired(ctx context.Context, o *Record) error {
	if err := rm.OSDs.removeUnits(ctx, o); err != nil {
		return err
	}
	c, err := rm.Cache.Recent(ctx, 0)
	if err != nil {
		return err
	}
	if placed := c.Find(o.UUID); placed != nil {
		if err := rm.Cache.Change(ctx, client.PurgeOSD(placed.ID).As(rm.Client.Bootstrap)); err != nil {
			return err
		}
	}
	if _, err := rm.Cache.Recent(ctx, 0); err != nil { // so that the steps do not adopt it again
		return err
	}
	return rm.Records.delete(o)
}

// cancelRetirement gives an OSD its former weight.
func (rm *Remover) cancelRetirement(ctx context.Context, o *Record) error {
	c, err := rm.Cache.Recent(ctx, 0)
	if err != nil {
		return err
	}
	if placed := c.Find(o.UUID); placed != nil && placed.Weight == 0 {
		if err := rm.Cache.Change(ctx, client.Reweight(o.ID, o.Weight).As(rm.OSDs.asOSD(o))); err != nil {
			return err
		}
	}
	return rm.Records.Edit(o, func(o *Record) {
		o.Weight = 0
		o.Retired = false
	})
}
