package osd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"sync"

	"roost/appliance/component"
	"roost/appliance/component/ceph/client"
	"roost/appliance/component/ceph/disk"
	"roost/appliance/component/ceph/keystore"
	"roost/appliance/component/ceph/plan"
	"roost/appliance/component/ceph/units"
)

// Daemons creates and starts the OSDs of this host.
type Daemons struct {
	plan.Plan
	units.Runner
	Client    *client.Client
	Cache     *client.Cache
	Issued    *keystore.Keys
	Records   *Store
	Inspector *disk.Inspector
	Inventory *Inventory
}

// HasOSDs returns nil if every usable disk has an OSD that has been started.
func (ds *Daemons) HasOSDs(ctx context.Context) error {
	list, err := ds.Inventory.Disks()
	if err != nil {
		return err
	}
	for _, d := range list {
		switch d.Action {
		case create, Adopt:
			return fmt.Errorf("disk %s has no OSD yet", d.Path)
		case drop:
			return fmt.Errorf("OSD %d of disk %s was purged, or has moved to another host", d.Record.ID, d.Path)
		case serve:
			if d.Record.Path != d.Path {
				return fmt.Errorf("disk %s was %s before", d.Path, d.Record.Path)
			}
			if d.Record.Size != d.Found.Size {
				return fmt.Errorf("the size of disk %s is not recorded yet", d.Path)
			}
			if err := ds.isSupervised(ctx, d.Record); err != nil {
				return fmt.Errorf("disk %s: %w", d.Path, err)
			}
		}
	}
	return nil
}

// EnsureOSDs creates missing OSDs and starts stopped ones. It works in parallel, because most of the time is spent
// waiting for disks. It leaves restarts to [Restarter.RestartOSDs].
func (ds *Daemons) EnsureOSDs(ctx context.Context) error {
	if err := ds.awaitFormatting(ctx); err != nil {
		return err
	}
	ds.Cache.Invalidate()
	_, unreachable := ds.Cache.Status(ctx)
	list, err := ds.Inventory.Disks()
	if err == nil && unreachable == nil {
		list, err = ds.dropRecords(ctx, list)
	}
	if err != nil {
		return err
	}
	failed := make([]error, len(list))
	created := false
	var group sync.WaitGroup
	for i, d := range list {
		switch {
		case d.Action != serve && d.Action != create && d.Action != Adopt:
		case d.Action != serve && unreachable != nil: // existing OSDs start, and wait for the monitors
			failed[i] = fmt.Errorf("disk %s: %w", d.Path, unreachable)
		default:
			created = created || d.Action == create
			group.Go(func() { failed[i] = ds.ensureOSD(ctx, d) })
		}
	}
	group.Wait()
	ds.Cache.Invalidate()
	if created { // the last known OSD map must have the new OSDs
		_, err = ds.Cache.Status(ctx)
	}
	return units.OneLine(append(failed, err))
}

// dropRecords forgets the OSDs that are no longer this host's, before their IDs are reused. It returns the disks
// afterwards.
func (ds *Daemons) dropRecords(ctx context.Context, list []Disk) ([]Disk, error) {
	if !slices.ContainsFunc(list, func(d Disk) bool { return d.Action == drop }) {
		return list, nil
	}
	for _, d := range list {
		if d.Action != drop {
			continue
		}
		if err := ds.removeUnits(ctx, d.Record); err != nil {
			return nil, err
		}
		if err := ds.Records.delete(d.Record); err != nil {
			return nil, err
		}
	}
	return ds.Inventory.Disks()
}

func (ds *Daemons) ensureOSD(ctx context.Context, d Disk) (err error) {
	o := d.Record
	switch d.Action {
	case Adopt:
		o, err = ds.adopt(d)
	case create:
		o, err = ds.create(ctx, d)
	case serve:
		if o.Path != d.Path || o.Size != d.Found.Size { // the OSD keeps running
			err = ds.Records.Edit(o, func(o *Record) {
				o.Path = d.Path
				o.Size = d.Found.Size
			})
		}
		err = errors.Join(err, ds.WriteCredentials(o))
	}
	if err != nil {
		return err
	}
	if ds.Runs(ctx, o.Unit()) == nil || d.Action == serve && ds.isSupervised(ctx, o) == nil {
		return nil
	}
	return ds.StartOSD(ctx, o)
}

// StartOSD writes the unit of an OSD, and starts or restarts it.
func (ds *Daemons) StartOSD(ctx context.Context, o *Record) error {
	u := o.Unit()
	if err := u.File().Write(ds.Root); err != nil {
		return err
	}
	return ds.Machine.StartUnit(ctx, u.Name)
}

// removeUnits stops and deletes the units of an OSD, unless another OSD of this host has its ID by now.
func (ds *Daemons) removeUnits(ctx context.Context, o *Record) error {
	records, err := ds.Records.All()
	if err != nil {
		return err
	}
	for _, other := range records {
		if other.ID == o.ID && other.UUID != o.UUID {
			return nil
		}
	}
	for _, u := range []component.Unit{o.Unit(), o.mkfsUnit(ds.Issued.FSID())} {
		if err := ds.Machine.StopUnit(ctx, u.Name); err != nil {
			return err
		}
		if err := os.Remove(ds.Path(u.File().Path)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// isSupervised returns nil if an OSD runs, or systemd is going to restart it.
func (ds *Daemons) isSupervised(ctx context.Context, o *Record) error {
	err := component.Runs(ctx, ds.Machine, ds.Root, o.Unit(), "active", "reloading", "activating", "deactivating")
	if errors.Is(err, component.ErrOutdated) {
		return nil
	}
	return err
}

// checkService returns nil if the unit of an OSD is active.
func (ds *Daemons) checkService(ctx context.Context, o *Record) error {
	unit := o.Unit().Name
	state, err := ds.Machine.UnitState(ctx, unit)
	if err != nil || state == "active" {
		return err
	}
	if n, _ := ds.Machine.Restarts(ctx, unit); n > 1 { // otherwise the state is all that is known
		return fmt.Errorf("%s of disk %s keeps failing, and is restarted after delays of up to %.0f hours",
			client.OSDName(o.ID), o.Path, maxBackoff.Hours())
	}
	return fmt.Errorf("the service of disk %s (OSD %d) is %s", o.Path, o.ID, state)
}

// AreOSDsUp returns nil if the OSDs of this host are up and in.
func (ds *Daemons) AreOSDsUp(ctx context.Context) error {
	if records, err := ds.Records.All(); err != nil || len(records)+len(ds.Spec.On(ds.Node)) == 0 {
		return err
	}
	c, err := ds.Cache.Status(ctx)
	if err == nil {
		err = ds.checkOSDs(ctx, c)
	}
	if err != nil {
		ds.Cache.RecordHealth(false)
	}
	return err
}

func (ds *Daemons) checkOSDs(ctx context.Context, c *client.Status) error {
	list, err := ds.Inventory.Disks()
	if err != nil {
		return err
	}
	for _, d := range list {
		if d.Action == serve && !d.Leave {
			if err := cmp.Or(ds.checkService(ctx, d.Record), checkOSD(c, d.Record)); err != nil {
				return err
			}
		}
	}
	return nil
}
