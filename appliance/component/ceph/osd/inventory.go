package osd

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"

	"roost/appliance/api"
	"roost/appliance/component/ceph/client"
	"roost/appliance/component/ceph/disk"
	"roost/appliance/component/ceph/keystore"
	"roost/appliance/component/ceph/plan"
	"roost/appliance/component/ceph/replication"
	"roost/appliance/component/ceph/units"
	"roost/appliance/spec"
)

// Inventory matches this host's disks with the records of its OSDs, and decides the next action for each.
type Inventory struct {
	plan.Plan
	Records     *Store
	Inspector   *disk.Inspector
	Cache       *client.Cache
	Issued      *keystore.Keys
	Refusals    *Refusals
	EncryptsAll func() bool // reports whether all new OSDs are encrypted; may be nil
}

// action is the next action for a disk.
type action string

const (
	skip   action = "nothing" // the disk is gone or has left, and its OSD was purged
	refuse action = "refuse"
	create action = "create" // create an OSD, or resume its creation
	Adopt  action = "adopt"  // an OSD of this cluster for which this host has no record
	serve  action = "serve"  // its OSD exists
	purge  action = "purge"  // remove its OSD from the cluster
	retire action = "retire" // its data has moved, and the loop purges its OSD
	drop   action = "drop"   // delete the record of an OSD that was purged, or whose disk is in another host

	recreate action = "recreate" // a repair purges its OSD and erases it
)

// remedy is the advice for a disk that failed or was removed.
const remedy = "to replace it, set gone: true until its OSD is purged, then list the new disk; the path may be the same"

// decide returns the action for a disk, and an error if an operator must act. record is the record of its OSD, or nil.
// found is nil if reading the disk failed with readErr. A disk gets an OSD only if it is blank, if its entry sets
// wipe, or if it has the mark of the recorded OSD, whose creation was interrupted. The path proves nothing: it may now
// belong to another disk.
func decide(disk spec.CephDisk, record *Record, found *disk.Contents, readErr error, fsid string) (action, error) {
	switch {
	case record != nil && record.Recreate:
		return recreate, nil
	case disk.Gone && record == nil:
		return skip, nil
	case disk.Gone && record.Created && record.IsOn(found):
		return serve,
			fmt.Errorf("disk %s is marked as gone, but is connected and has OSD %d; remove gone: true from its entry, or disconnect the disk", disk.Path, record.ID)
	case disk.Gone, disk.Leave && record != nil && !record.Created:
		return purge, nil
	case disk.Leave && record != nil && record.Retired:
		return retire, nil
	case disk.Leave && record == nil && !found.BelongsTo(fsid):
		return skip, nil
	case found == nil && record != nil && record.Created:
		return refuse, fmt.Errorf("disk %s of OSD %d cannot be read: %w; %s", disk.Path, record.ID, readErr, remedy)
	case found == nil:
		return refuse, fmt.Errorf("cannot use disk %s: %w", disk.Path, readErr)
	case record.IsOn(found) && !record.Created:
		return create, nil
	case record.IsOn(found) && disk.Encrypt && !record.Encrypted && !disk.Leave:
		return serve,
			fmt.Errorf("disk %s is not encrypted, and cannot be encrypted while it has OSD %d; set encrypt: false, or replace the disk", disk.Path, record.ID)
	case record.IsOn(found):
		return serve, nil
	case record != nil && record.Created:
		return refuse, fmt.Errorf("disk %s is not the disk of OSD %d: it contains %s; %s", disk.Path,
			record.ID, found, remedy)
	case found.BelongsTo(fsid):
		return Adopt, nil
	case found.Blank() || disk.Wipe:
		return create, nil
	case found.OSD != nil && found.OSD.Finished():
		return refuse, fmt.Errorf("disk %s contains %s, which is not this site's, and is left untouched; "+
			"return it to its cluster, or set wipe: true to erase it", disk.Path, found)
	}
	return refuse, fmt.Errorf("disk %s contains %s and is left untouched; set wipe: true to erase it", disk.Path, found)
}

// review corrects the action for a disk with the cluster's OSD map.
func (inv *Inventory) review(d *Disk, c *client.Status) {
	if d.Record != nil && d.Record.Created && d.Action != purge && d.Action != recreate {
		if o := c.Find(d.Record.UUID); o == nil || o.Host != "" && o.Host != inv.Node && !d.Record.IsOn(d.Found) {
			d.Action = drop
			d.refused = nil
		}
	}
	if _, err := mislabeled(inv.Plan, c, *d); err != nil {
		d.refused = err
	}
	if d.Action != Adopt {
		return
	}
	const purged = "disk %s contains %s, but that OSD is not in the cluster, and the disk is left untouched"
	switch o := c.Find(d.Found.OSD.UUID); {
	case o != nil && d.Found.OSD.Encrypted && o.Host != "" && o.Host != inv.Node:
		d.Action = refuse
		d.refused = fmt.Errorf("disk %s contains OSD %d, which only host %s can decrypt; "+
			"return the disk, or set gone: true in its entry for that host and wipe: true in this one", d.Path, o.ID, o.Host)
	case o != nil:
	case d.Leave:
		inv.mayReuse(d) // so that wipe can replace leave
		d.Action = skip
	case !inv.mayReuse(d):
		d.Action = refuse
		d.refused = fmt.Errorf(purged+" although its entry sets wipe. To erase it, "+
			"remove wipe: true from the entry and then set it again", d.Path, d.Found)
	case c.AnyGroup(client.UnsafeStates...) || len(c.Placement.Groups) == 0 || !c.Manager.Available:
		d.Action = refuse
		d.refused = fmt.Errorf(purged+". It may have the only copy of data that is missing now: "+
			"keep it until 'ceph status' shows all placement groups again, then set wipe: true to reuse it", d.Path, d.Found)
	case d.Wipe:
		d.Action = create
	default:
		d.Action = refuse
		d.refused = fmt.Errorf(purged+". No data is missing in the cluster: "+
			"set wipe: true to reuse the disk", d.Path, d.Found)
	}
}

// mayReuse reports whether the entry of a disk whose OSD is not in the cluster allows to erase it, or has no wipe yet.
// The setting may be left over from the OSD's creation, and the monitors may have lost the OSD. It therefore counts
// only if it is set after the refusal, or if a host of this name was removed with its OSDs.
func (inv *Inventory) mayReuse(d *Disk) bool {
	inv.Refusals.mu.Lock()
	defer inv.Refusals.mu.Unlock()
	if uuid := d.Found.OSD.UUID; !d.Wipe && !slices.Contains(inv.Refusals.uuids, uuid) {
		inv.Refusals.uuids = append(inv.Refusals.uuids, uuid)
	}
	return slices.Contains(inv.Refusals.uuids, d.Found.OSD.UUID) || slices.ContainsFunc(inv.Placement.Departures,
		func(gone api.Departure) bool {
			return gone.Name == inv.Node && gone.State == api.Removed && !gone.KeepDisks
		})
}

// Disk is the configuration and observed state of a disk of this host.
type Disk struct {
	spec.CephDisk
	Record  *Record
	Found   *disk.Contents
	ReadErr error // the reason why Found is nil
	Action  action
	refused error
}

// Disks inspects the disks that are configured for this host, and others that have an OSD. The actions rest on the last
// known OSD map, so a caller must read the current one before it drops a record or wipes a disk.
func (inv *Inventory) Disks() ([]Disk, error) {
	records, err := inv.Records.All()
	if err != nil {
		return nil, err
	}
	var list []Disk
	for _, desired := range inv.Spec.On(inv.Node) {
		found, readErr := inv.Inspector.Inspect(desired.Path)
		list = append(list, Disk{CephDisk: desired, Found: found, ReadErr: readErr})
	}
	match(list, records)
	for i := range list {
		d := &list[i]
		d.Action, d.refused = decide(d.CephDisk, d.Record, d.Found, d.ReadErr, inv.Issued.FSID())
		duplicate := slices.IndexFunc(list, func(other Disk) bool { return other.Record.IsOn(d.Found) })
		if duplicate >= 0 && duplicate != i && !d.Gone {
			d.Action = refuse
			d.refused = fmt.Errorf("disk %s is the same as disk %s, or a copy of it; list only one of them",
				d.Path, list[duplicate].Path)
		}
	}
	for _, uuid := range slices.Sorted(maps.Keys(records)) {
		o := records[uuid]
		if !o.Created {
			continue // its creation was interrupted, so it has no data
		}
		path := o.Path
		if i := slices.IndexFunc(list, func(d Disk) bool { return o.IsOn(d.Found) }); i >= 0 {
			path = list[i].Path // the recorded path was that of another disk, now gone
		}
		list = append(list, inv.unconfigured(&o, path))
	}
	if c := inv.Cache.Last(); c != nil {
		for i := range list {
			inv.review(&list[i], c)
		}
	}
	return list, nil
}

// match assigns recorded OSDs to disks: by the on-disk label regardless of the former path, or by path if no disk has
// the label. Unassigned OSDs remain in records.
func match(list []Disk, records map[string]Record) {
	lost := func(o *Record) bool {
		return !slices.ContainsFunc(list, func(d Disk) bool { return o.IsOn(d.Found) })
	}
	for _, fits := range []func(*Disk, *Record) bool{
		// an entry with gone may have the former path of another disk
		func(d *Disk, o *Record) bool { return o.IsOn(d.Found) && !d.Gone },
		// another disk may have its path by now
		func(d *Disk, o *Record) bool { return d.Gone && d.Path == o.Path && lost(o) },
		func(d *Disk, o *Record) bool { return o.IsOn(d.Found) },
		func(d *Disk, o *Record) bool { return d.Path == o.Path && o.Created && lost(o) },
		// creation was interrupted before the disk was marked; see create
		func(d *Disk, o *Record) bool { return d.Path == o.Path && o.ID < 0 },
	} {
		for i := range list {
			for _, uuid := range slices.Sorted(maps.Keys(records)) {
				if o := records[uuid]; list[i].Record == nil && fits(&list[i], &o) {
					list[i].Record = &o
					delete(records, uuid)
				}
			}
		}
	}
}

// unconfigured returns a disk that has an OSD but is not configured. Its OSD keeps running: removing an entry must not
// lose data.
func (inv *Inventory) unconfigured(o *Record, path string) Disk {
	d := Disk{CephDisk: spec.CephDisk{Path: path}, Record: o}
	d.Found, d.ReadErr = inv.Inspector.Inspect(path)
	d.Action, d.refused = decide(d.CephDisk, o, d.Found, d.ReadErr, inv.Issued.FSID())
	if d.Action == serve {
		d.refused = fmt.Errorf(
			"disk %s has OSD %d but is not in the configuration; add it, with leave: true to retire it",
			path, o.ID)
	}
	return d
}

// Refusals has the UUIDs of the purged OSDs whose disks were seen without wipe. Its zero value has none.
type Refusals struct {
	mu    sync.Mutex // guards uuids
	uuids []string
}

// CheckDisks returns nil if no disk needs operator action.
func (inv *Inventory) CheckDisks(context.Context) error {
	list, err := inv.Disks()
	if err != nil {
		return err
	}
	var all []error
	for _, d := range list {
		if d.refused != nil {
			all = append(all, d.refused)
		}
	}
	return units.OneLine(all)
}

// purgeable returns the disks whose OSDs are to be purged. A reinstalled host has no record of a disk that failed
// before. Such OSDs count as those of its gone entries if there are enough entries, and no other disk is missing.
func (inv *Inventory) purgeable(list []Disk) (out []Disk) {
	var unrecorded []Disk
	complete := true
	for _, d := range list {
		switch {
		case d.Action == purge:
			out = append(out, d)
		case d.Gone && d.Record == nil:
			unrecorded = append(unrecorded, d)
		case d.Found == nil && d.Action != skip:
			complete = false
		}
	}
	if orphans := orphans(inv.Plan, inv.Cache.Last(), list); complete && len(orphans) <= len(unrecorded) {
		for i, o := range orphans {
			unrecorded[i].Record = &Record{Path: unrecorded[i].Path, UUID: o.UUID, ID: o.ID}
			out = append(out, unrecorded[i])
		}
	}
	return out
}

// orphans returns the OSDs of this host that are down, and are neither recorded nor on one of its disks. c may be nil.
func orphans(p plan.Plan, c *client.Status, list []Disk) []client.PlacedOSD {
	if c == nil || p.Placement.Removing(p.Node) != nil {
		return nil
	}
	return slices.DeleteFunc(c.OSDsOn(p.Node), func(o client.PlacedOSD) bool {
		return o.Up == 1 || slices.ContainsFunc(list, func(d Disk) bool {
			return d.Record != nil && d.Record.UUID == o.UUID || (&Record{UUID: o.UUID}).IsOn(d.Found)
		})
	})
}

// mislabeled returns the OSD of a disk if it has another class than is configured, and an error if pools use its
// present class. Hosts act independently, and could together take all disks from those pools.
func mislabeled(p plan.Plan, c *client.Status, d Disk) (*client.PlacedOSD, error) {
	if d.Action != serve || d.Class == "" {
		return nil, nil
	}
	o := c.Find(d.Record.UUID)
	if o == nil || o.Host == "" || o.Class == d.Class {
		return nil, nil
	}
	if o.Class != "" && slices.ContainsFunc(replication.TiersOf(p, c),
		func(t replication.Tier) bool { return t.Class == o.Class }) {
		return o, fmt.Errorf("disk %s cannot change to class %s while pools use its class %s; retire the disk and "+
			"add it again, or set deviceClass: any first", d.Path, d.Class, o.Class)
	}
	return o, nil
}

// Encrypts reports whether a new OSD on a disk is encrypted.
func (inv *Inventory) Encrypts(d spec.CephDisk) bool {
	return d.Encrypt || inv.EncryptsAll != nil && inv.EncryptsAll()
}
