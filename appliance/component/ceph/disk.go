package ceph

import (
	"fmt"
	"slices"
	"sync"

	"roost/appliance/api"
	"roost/appliance/spec"
)

// inventory matches this host's disks with the records of its OSDs, and decides the next action for each.
type inventory struct {
	plan
	records     *recordStore
	inspector   *inspector
	cache       *statusCache
	issued      *issuedKeys
	refusals    *refusals
	EncryptsAll func() bool // reports whether all new OSDs are encrypted; may be nil
}

// action is the next action for a disk.
type action string

const (
	skip   action = "nothing" // the disk is gone or has left, and its OSD was purged
	refuse action = "refuse"
	create action = "create" // create an OSD, or resume its creation
	adopt  action = "adopt"  // an OSD of this cluster for which this host has no record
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
func decide(disk spec.CephDisk, record *osd, found *contents, readErr error, fsid string) (action, error) {
	switch {
	case record != nil && record.Recreate:
		return recreate, nil
	case disk.Gone && record == nil:
		return skip, nil
	case disk.Gone && record.Created && record.isOn(found):
		return serve,
			fmt.Errorf("disk %s is marked as gone, but is connected and has OSD %d; remove gone: true from its entry, or disconnect the disk", disk.Path, record.ID)
	case disk.Gone, disk.Leave && record != nil && !record.Created:
		return purge, nil
	case disk.Leave && record != nil && record.Retired:
		return retire, nil
	case disk.Leave && record == nil && !found.belongsTo(fsid):
		return skip, nil
	case found == nil && record != nil && record.Created:
		return refuse, fmt.Errorf("disk %s of OSD %d cannot be read: %w; %s", disk.Path, record.ID, readErr, remedy)
	case found == nil:
		return refuse, fmt.Errorf("cannot use disk %s: %w", disk.Path, readErr)
	case record.isOn(found) && !record.Created:
		return create, nil
	case record.isOn(found) && disk.Encrypt && !record.Encrypted && !disk.Leave:
		return serve,
			fmt.Errorf("disk %s is not encrypted, and cannot be encrypted while it has OSD %d; set encrypt: false, or replace the disk", disk.Path, record.ID)
	case record.isOn(found):
		return serve, nil
	case record != nil && record.Created:
		return refuse, fmt.Errorf("disk %s is not the disk of OSD %d: it contains %s; %s", disk.Path,
			record.ID, found, remedy)
	case found.belongsTo(fsid):
		return adopt, nil
	case found.blank() || disk.Wipe:
		return create, nil
	case found.osd != nil && found.osd.finished():
		return refuse, fmt.Errorf("disk %s contains %s, which is not this site's, and is left untouched; "+
			"return it to its cluster, or set wipe: true to erase it", disk.Path, found)
	}
	return refuse, fmt.Errorf("disk %s contains %s and is left untouched; set wipe: true to erase it", disk.Path, found)
}

// review corrects the action for a disk with the cluster's OSD map.
func (inv *inventory) review(d *disk, c *cluster) {
	if d.record != nil && d.record.Created && d.action != purge && d.action != recreate {
		if o := c.find(d.record.UUID); o == nil || o.host != "" && o.host != inv.node && !d.record.isOn(d.found) {
			d.action, d.refused = drop, nil
		}
	}
	if _, err := mislabeled(inv.plan, c, *d); err != nil {
		d.refused = err
	}
	if d.action != adopt {
		return
	}
	const purged = "disk %s contains %s, but that OSD is not in the cluster, and the disk is left untouched"
	switch o := c.find(d.found.osd.uuid); {
	case o != nil && d.found.osd.encrypted && o.host != "" && o.host != inv.node:
		d.action, d.refused = refuse, fmt.Errorf("disk %s contains OSD %d, which only host %s can decrypt; "+
			"return the disk, or set gone: true in its entry for that host and wipe: true in this one", d.Path, o.ID, o.host)
	case o != nil:
	case d.Leave:
		inv.mayReuse(d) // so that wipe can replace leave
		d.action = skip
	case !inv.mayReuse(d):
		d.action, d.refused = refuse, fmt.Errorf(purged+" although its entry sets wipe. To erase it, "+
			"remove wipe: true from the entry and then set it again", d.Path, d.found)
	case c.any(unsafeStates...) || len(c.Placement.Groups) == 0 || !c.Manager.Available:
		d.action, d.refused = refuse, fmt.Errorf(purged+". It may have the only copy of data that is missing now: "+
			"keep it until 'ceph status' shows all placement groups again, then set wipe: true to reuse it", d.Path, d.found)
	case d.Wipe:
		d.action = create
	default:
		d.action, d.refused = refuse, fmt.Errorf(purged+". No data is missing in the cluster: "+
			"set wipe: true to reuse the disk", d.Path, d.found)
	}
}

// mayReuse reports whether the entry of a disk whose OSD is not in the cluster allows to erase it, or has no wipe yet.
// The setting may be left over from the OSD's creation, and the monitors may have lost the OSD. It therefore counts
// only if it is set after the refusal, or if a host of this name was removed with its OSDs.
func (inv *inventory) mayReuse(d *disk) bool {
	inv.refusals.mu.Lock()
	defer inv.refusals.mu.Unlock()
	if uuid := d.found.osd.uuid; !d.Wipe && !slices.Contains(inv.refusals.uuids, uuid) {
		inv.refusals.uuids = append(inv.refusals.uuids, uuid)
	}
	return slices.Contains(inv.refusals.uuids, d.found.osd.uuid) || slices.ContainsFunc(inv.placement.Departures,
		func(gone api.Departure) bool {
			return gone.Name == inv.node && gone.State == api.Removed && !gone.KeepDisks
		})
}

// belongsTo reports whether the disk has a complete OSD of a cluster.
func (c *contents) belongsTo(fsid string) bool {
	return c != nil && c.osd != nil && c.osd.finished() && c.osd.meta["ceph_fsid"] == fsid
}

func (c *contents) blank() bool { return c.osd == nil && c.others == "" }

// String describes the contents for operators.
func (c *contents) String() string {
	switch {
	case c.osd != nil && c.osd.finished():
		return fmt.Sprintf("OSD %s of the Ceph cluster %s", c.osd.meta["whoami"], c.osd.meta["ceph_fsid"])
	case c.osd != nil:
		return "an unfinished OSD"
	case c.others != "":
		return c.others
	}
	return "no data"
}

// disk is the configuration and observed state of a disk of this host.
type disk struct {
	spec.CephDisk
	record  *osd
	found   *contents
	readErr error // why found is nil
	action  action
	refused error
}

// disks inspects the disks that are configured for this host, and others that have an OSD. The actions rest on the last
// known OSD map, so a caller must read the current one before it drops a record or wipes a disk.
func (inv *inventory) disks() ([]disk, error) {
	records, err := inv.records.all()
	if err != nil {
		return nil, err
	}
	var list []disk
	for _, desired := range inv.spec.On(inv.node) {
		found, readErr := inv.inspector.inspectDisk(desired.Path)
		list = append(list, disk{CephDisk: desired, found: found, readErr: readErr})
	}
	match(list, records)
	for i := range list {
		d := &list[i]
		d.action, d.refused = decide(d.CephDisk, d.record, d.found, d.readErr, inv.issued.fsid())
		duplicate := slices.IndexFunc(list, func(other disk) bool { return other.record.isOn(d.found) })
		if duplicate >= 0 && duplicate != i && !d.Gone {
			d.action, d.refused = refuse,
				fmt.Errorf("disk %s is the same as disk %s, or a copy of it; list only one of them",
					d.Path, list[duplicate].Path)
		}
	}
	for _, uuid := range sorted(records) {
		o := records[uuid]
		if !o.Created {
			continue // its creation was interrupted, so it has no data
		}
		path := o.Path
		if i := slices.IndexFunc(list, func(d disk) bool { return o.isOn(d.found) }); i >= 0 {
			path = list[i].Path // the recorded path was that of another disk, now gone
		}
		list = append(list, inv.unconfigured(&o, path))
	}
	if c := inv.cache.lastStatus(); c != nil {
		for i := range list {
			inv.review(&list[i], c)
		}
	}
	return list, nil
}

// match assigns recorded OSDs to disks: by the on-disk label regardless of the former path, or by path if no disk has
// the label. Unassigned OSDs remain in records.
func match(list []disk, records map[string]osd) {
	lost := func(o *osd) bool {
		return !slices.ContainsFunc(list, func(d disk) bool { return o.isOn(d.found) })
	}
	for _, fits := range []func(*disk, *osd) bool{
		// an entry with gone may have the former path of another disk
		func(d *disk, o *osd) bool { return o.isOn(d.found) && !d.Gone },
		// another disk may have its path by now
		func(d *disk, o *osd) bool { return d.Gone && d.Path == o.Path && lost(o) },
		func(d *disk, o *osd) bool { return o.isOn(d.found) },
		func(d *disk, o *osd) bool { return d.Path == o.Path && o.Created && lost(o) },
		// creation was interrupted before the disk was marked; see create
		func(d *disk, o *osd) bool { return d.Path == o.Path && o.ID < 0 },
	} {
		for i := range list {
			for _, uuid := range sorted(records) {
				if o := records[uuid]; list[i].record == nil && fits(&list[i], &o) {
					list[i].record = &o
					delete(records, uuid)
				}
			}
		}
	}
}

// unconfigured returns a disk that has an OSD but is not configured. Its OSD keeps running: removing an entry must not
// lose data.
func (inv *inventory) unconfigured(o *osd, path string) disk {
	d := disk{CephDisk: spec.CephDisk{Path: path}, record: o}
	d.found, d.readErr = inv.inspector.inspectDisk(path)
	if d.action, d.refused = decide(d.CephDisk, o, d.found, d.readErr, inv.issued.fsid()); d.action == serve {
		d.refused = fmt.Errorf(
			"disk %s has OSD %d but is not in the configuration; add it, with leave: true to retire it",
			path, o.ID)
	}
	return d
}

func sorted[T any](m map[string]T) []string {
	keys := make([]string, 0, len(m))
	for key := range m {
		keys = append(keys, key)
	}
	slices.Sort(keys)
	return keys
}

// refusals has the UUIDs of the purged OSDs whose disks were seen without wipe. Its zero value has none.
type refusals struct {
	mu    sync.Mutex // guards uuids
	uuids []string
}
