package osd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"roost/appliance/component/ceph/client"
	"roost/appliance/component/ceph/disk"
	"roost/appliance/component/ceph/keystore"
	"roost/appliance/component/ceph/plan"
	"roost/appliance/component/ceph/replication"
)

// Remover removes OSDs of this host from the cluster: those of lost, retired and broken disks.
type Remover struct {
	plan.Plan
	Client    *client.Client
	Cache     *client.Cache
	Issued    *keystore.Keys
	Records   *Store
	Inspector *disk.Inspector
	Inventory *Inventory
	OSDs      *Daemons
	Now       func() time.Time
}

// HasPurged returns nil if the cluster has no OSD of a disk that is marked as gone.
func (rm *Remover) HasPurged(context.Context) error {
	list, err := rm.Inventory.Disks()
	if err != nil {
		return err
	}
	for _, d := range rm.Inventory.purgeable(list) {
		return fmt.Errorf("OSD %d of disk %s, which is marked as gone, is still in the cluster", d.Record.ID, d.Path)
	}
	return nil
}

// Purge removes the OSDs of disks that are marked as gone. Ceph recovers their data from other replicas.
func (rm *Remover) Purge(ctx context.Context) error {
	list, err := rm.Inventory.Disks()
	if err != nil {
		return err
	}
	for _, d := range rm.Inventory.purgeable(list) {
		if d.Record.ID >= 0 {
			if err := rm.removeOSD(ctx, d); err != nil {
				return err
			}
		}
		if _, err := rm.Cache.Recent(ctx, 0); err != nil { // or it would count as an orphan
			return err
		}
		if err := rm.Records.delete(d.Record); err != nil {
			return err
		}
	}
	return nil
}

// removeOSD stops an OSD's units and purges it from the cluster. The manager's safe-to-destroy check never passes on a
// site with as many disks as replicas, so the purge is forced, after a check here that the disk holds no last replica.
// An OSD that is not in the OSD map was already purged, and one in another host's bucket has moved with its disk.
func (rm *Remover) removeOSD(ctx context.Context, d Disk) error {
	if err := rm.OSDs.removeUnits(ctx, d.Record); err != nil {
		return err
	}
	c, err := rm.Cache.Recent(ctx, 0)
	if err != nil {
		return err
	}
	o := c.Find(d.Record.UUID)
	if o == nil || o.Host != "" && o.Host != rm.Node {
		return nil
	}
	switch err := rm.Client.CheckLastCopy(ctx, c, rm.Now(), *o); {
	case errors.Is(err, client.ErrLastCopy):
		return fmt.Errorf("cannot purge OSD %d: disk %s %w. Reconnect the disk and remove gone: true from its entry. "+
			"If the disk is lost, accept the loss of that data with 'ceph osd purge %[1]d --yes-i-really-mean-it'",
			o.ID, d.Path, err)
	case err != nil:
		return err
	}
	// A new disk at the same path can get its OSD only after the purge.
	if replaced := d.Found != nil && !d.Found.BelongsTo(rm.Issued.FSID()); !replaced {
		if err := replication.CheckRecovery(rm.Plan, c, *o); err != nil {
			return fmt.Errorf("cannot purge OSD %d of disk %s yet: %w; add the new disk first, or delete data",
				o.ID, d.Path, err)
		}
	}
	return rm.Cache.Change(ctx, client.ForcePurgeOSD(o.ID).As(rm.Client.Bootstrap))
}

// BrokenDisk returns the disk with a path or the name of an OSD, if it is readable and its OSD is down.
func (rm *Remover) BrokenDisk(c *client.Status, name string) (Disk, error) {
	list, err := rm.Inventory.Disks()
	if err != nil {
		return Disk{}, err
	}
	i := slices.IndexFunc(list, func(d Disk) bool {
		return d.Record != nil && d.Record.Created && (d.Path == name || client.OSDName(d.Record.ID) == name)
	})
	if i < 0 {
		return Disk{}, fmt.Errorf("host %s has no such OSD; see 'roost host health %[1]s'", rm.Node)
	}
	switch d := list[i]; {
	case d.Action == recreate:
		return d, nil
	case d.Action == refuse:
		return d, d.refused
	case d.Action != serve:
		return d, errors.New("it is being removed from the cluster; see 'roost site status'")
	case MemberOf(c.OSDs, d.Record).Up == 1:
		return d, errors.New("it is up; to empty a disk that works, set leave: true in its entry")
	default:
		return d, nil
	}
}

// RecreateOSD purges an OSD and erases its disk, on which the steps then create a new one.
func (rm *Remover) RecreateOSD(ctx context.Context, d Disk) error {
	o := d.Record
	if d.Gone || d.Leave || !slices.Contains(rm.Spec.Disks, d.CephDisk) ||
		o.Encrypted && !rm.Inventory.Encrypts(d.CephDisk) {
		return fmt.Errorf("cannot recreate %s: disk %s needs an entry without gone and leave, and with encrypt if "+
			"it is encrypted; see 'roost site config'", client.OSDName(o.ID), d.Path)
	}
	if err := rm.Records.Edit(o, func(o *Record) {
		o.Recreate = true
		o.Path = d.Path
	}); err != nil {
		return err
	}
	if err := rm.OSDs.removeUnits(ctx, o); err != nil {
		return err
	}
	c, err := rm.Cache.Recent(ctx, 0)
	if err != nil {
		return err
	}
	if placed := c.Find(o.UUID); placed != nil {
		if err := rm.Client.CheckLastCopy(ctx, c, rm.Now(), *placed); errors.Is(err, client.ErrLastCopy) {
			return fmt.Errorf("cannot recreate %s: it %w; restore the other OSDs first, see 'ceph health detail'",
				client.OSDName(o.ID), err)
		} else if err != nil {
			return err
		}
		if err := rm.Cache.Change(ctx, client.ForcePurgeOSD(placed.ID).As(rm.Client.Bootstrap)); err != nil {
			return err
		}
	}
	found, err := rm.Inspector.Inspect(o.Path) // the path may belong to another disk by now
	if o.IsOn(found) {
		err = rm.Inspector.Wipe(o.Path, o.UUID)
	}
	if err != nil {
		return err
	}
	return rm.Records.delete(o)
}
