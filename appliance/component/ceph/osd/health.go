package osd

import (
	"context"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/component/ceph/client"
	"roost/appliance/component/ceph/keystore"
	"roost/appliance/component/ceph/plan"
	"roost/appliance/spec"
)

// Checks detects the faults of this host's disks and OSDs.
type Checks struct {
	plan.Plan
	OSDs        *Daemons
	Inventory   *Inventory
	Records     *Store
	Cache       *client.Cache
	Issued      *keystore.Keys
	DiskName    func(path string) string // name of a disk in alarms; nil: its base name
	Retirements func() []api.Operation   // see [Remover.RetireDisks]
}

// Find detects OSDs that are not running, or not up and in, and disks that need an operator.
func (dc *Checks) Find(ctx context.Context, f *component.Faults) error {
	notes, err := dc.Records.All()
	if err != nil {
		return err
	}
	cached := dc.Cache.Cached()
	for _, uuid := range slices.Sorted(maps.Keys(notes)) {
		o := notes[uuid]
		entity := f.Host + "/disk/" + dc.diskName(o.Path)
		isGone := func(d spec.CephDisk) bool { return d.Path == o.Path && d.Gone }
		if slices.ContainsFunc(dc.Spec.On(dc.Node), isGone) || !o.Created || o.Retired {
			continue // acknowledged as gone, still being created, or being purged
		}
		state, err := dc.OSDs.Machine.UnitState(ctx, o.Unit().Name)
		if err != nil {
			return err
		}
		if state != "active" && o.Encrypted && !dc.Issued.HasDiskKey() {
			f.Add("disk-locked", entity, nil, dc.Node+": the site has not issued the key of disk "+o.Path)
		}
		down := dc.OSDs.checkService(ctx, &o)
		if down == nil && cached != nil {
			down = checkOSD(cached, &o)
		}
		if down != nil {
			f.Add("ceph-disk-down", entity, nil, dc.Node+": "+down.Error())
		}
	}
	return dc.diskFaults(cached, f)
}

// diskFaults adds the conditions of disks that have no OSD or cannot leave, and of OSDs that have no disk.
func (dc *Checks) diskFaults(c *client.Status, f *component.Faults) error {
	if dc.Issued.FSID() == "" {
		return nil // every OSD would count as that of another cluster
	}
	list, err := dc.Inventory.Disks()
	if err != nil {
		return err
	}
	entity := func(path string) string { return f.Host + "/disk/" + dc.diskName(path) }
	for _, d := range list {
		if d.Action == refuse && d.Record == nil && d.Found != nil {
			f.Add("ceph-disk-refused", entity(d.Path), nil, dc.Node+": "+d.refused.Error())
		}
	}
	for _, o := range orphans(dc.Plan, c, list) {
		f.Add("ceph-disk-down", f.Host+"/disk/"+client.OSDName(o.ID), nil, fmt.Sprintf(
			"%s: no configured disk has OSD %d; list its disk, with gone: true if it is lost", dc.Node, o.ID))
	}
	for _, op := range dc.Retirements() {
		if op.Blocker != "" {
			f.Add("ceph-retire-blocked", entity(strings.TrimPrefix(op.Subject, dc.Node+":")), nil,
				dc.Node+": "+op.Blocker)
		}
	}
	return nil
}

// diskName returns the name of a disk in alarms. It is also called while the disk is present, so DiskName can cache
// it.
func (dc *Checks) diskName(path string) string {
	if dc.DiskName != nil {
		return dc.DiskName(path)
	}
	return filepath.Base(path)
}
