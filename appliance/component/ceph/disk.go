package ceph

import (
	"encoding/json"
	"fmt"
	"slices"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/images/durable"
)

// osd is the record of an OSD, written before the OSD is created.
type osd struct {
	Path      string `json:"path"` // last configured disk path; the label identifies the OSD, not the path
	UUID      string `json:"uuid"`
	ID        int    `json:"id"` // assigned by the cluster; -1 before that
	Encrypted bool   `json:"encrypted,omitempty"`
	Created   bool   `json:"made,omitempty"` // creation is complete; until then the disk has no user data
	Size      int64  `json:"size,omitempty"` // of the disk, in bytes

	Weight  int  `json:"weight,omitempty"`  // CRUSH weight before its retirement began; 0 if it is not retiring
	Retired bool `json:"retired,omitempty"` // its data has moved to other disks

	Recreate bool `json:"recreate,omitempty"` // a repair has stopped it, to purge it and erase its disk
}

// recordsFile stores the records of all OSDs of this host.
const recordsFile = "osds.json"

// records returns the OSD records by UUID.
func (a *Agent) records() (map[string]osd, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.readRecords()
}

func (a *Agent) readRecords() (map[string]osd, error) {
	list := map[string]osd{}
	if _, err := durable.ReadJSON(a.Keys.Read, recordsFile, &list); err != nil {
		return nil, fmt.Errorf("cannot read the list of OSDs: %w", err)
	}
	return list, nil
}

func (a *Agent) saveRecord(o *osd) error {
	return a.updateRecords(o, func(list map[string]osd) { list[o.UUID] = *o })
}

// editRecord changes some fields of a record, unless it was deleted. The steps and the loop change different ones.
func (a *Agent) editRecord(o *osd, edit func(*osd)) error {
	edit(o)
	return a.updateRecords(o, func(list map[string]osd) {
		if stored, ok := list[o.UUID]; ok {
			edit(&stored)
			list[o.UUID] = stored
		}
	})
}

func (a *Agent) deleteRecord(o *osd) error {
	return a.updateRecords(o, func(list map[string]osd) { delete(list, o.UUID) })
}

func (a *Agent) updateRecords(o *osd, change func(map[string]osd)) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	list, err := a.readRecords()
	if err != nil {
		return err
	}
	change(list)
	b, err := json.MarshalIndent(list, "", "  ")
	if err == nil {
		err = a.Keys.Write(recordsFile, append(b, '\n'))
	}
	if err != nil {
		return fmt.Errorf("cannot record the OSD of disk %s: %w", o.Path, err)
	}
	return nil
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
	case disk.Gone && record.Created && found.is(record):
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
	case found.is(record) && !record.Created:
		return create, nil
	case found.is(record) && disk.Encrypt && !record.Encrypted && !disk.Leave:
		return serve,
			fmt.Errorf("disk %s is not encrypted, and cannot be encrypted while it has OSD %d; set encrypt: false, or replace the disk", disk.Path, record.ID)
	case found.is(record):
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
func (b *reconciler) review(d *disk, c *cluster) {
	if d.record != nil && d.record.Created && d.action != purge && d.action != recreate {
		if o := c.find(d.record.UUID); o == nil || o.host != "" && o.host != b.node && !d.found.is(d.record) {
			d.action, d.refused = drop, nil
		}
	}
	if _, err := b.mislabeled(c, *d); err != nil {
		d.refused = err
	}
	if d.action != adopt {
		return
	}
	const purged = "disk %s contains %s, but that OSD is not in the cluster, and the disk is left untouched"
	switch o := c.find(d.found.osd.uuid); {
	case o != nil && d.found.osd.encrypted && o.host != "" && o.host != b.node:
		d.action, d.refused = refuse, fmt.Errorf("disk %s contains OSD %d, which only host %s can decrypt; "+
			"return the disk, or set gone: true in its entry for that host and wipe: true in this one", d.Path, o.ID, o.host)
	case o != nil:
	case d.Leave:
		b.mayReuse(d) // so that wipe can replace leave
		d.action = skip
	case !b.mayReuse(d):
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
func (b *reconciler) mayReuse(d *disk) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if uuid := d.found.osd.uuid; !d.Wipe && !slices.Contains(b.refusedOSDs, uuid) {
		b.refusedOSDs = append(b.refusedOSDs, uuid)
	}
	return slices.Contains(b.refusedOSDs, d.found.osd.uuid) || slices.ContainsFunc(b.plan.placement.Departures,
		func(gone api.Departure) bool {
			return gone.Name == b.node && gone.State == api.Removed && !gone.KeepDisks
		})
}

// belongsTo reports whether the disk has a complete OSD of a cluster.
func (c *contents) belongsTo(fsid string) bool {
	return c != nil && c.osd != nil && c.osd.finished() && c.osd.meta["ceph_fsid"] == fsid
}

// is reports whether the disk has the OSD, or was marked for it.
func (c *contents) is(o *osd) bool {
	switch {
	case c == nil || o == nil:
		return false
	case c.osd != nil:
		return c.osd.uuid == o.UUID
	}
	return !o.Created && c.mark == o.UUID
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
func (b *reconciler) disks() ([]disk, error) {
	records, err := b.records()
	if err != nil {
		return nil, err
	}
	var list []disk
	for _, desired := range b.spec.On(b.node) {
		found, readErr := b.inspectDisk(desired.Path)
		list = append(list, disk{CephDisk: desired, found: found, readErr: readErr})
	}
	match(list, records)
	for i := range list {
		d := &list[i]
		d.action, d.refused = decide(d.CephDisk, d.record, d.found, d.readErr, b.fsid())
		duplicate := slices.IndexFunc(list, func(other disk) bool { return d.found.is(other.record) })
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
		if i := slices.IndexFunc(list, func(d disk) bool { return d.found.is(&o) }); i >= 0 {
			path = list[i].Path // the recorded path was that of another disk, now gone
		}
		list = append(list, b.unconfigured(&o, path))
	}
	if c := b.lastStatus(); c != nil {
		for i := range list {
			b.review(&list[i], c)
		}
	}
	return list, nil
}

// match assigns recorded OSDs to disks: by the on-disk label regardless of the former path, or by path if no disk has
// the label. Unassigned OSDs remain in records.
func match(list []disk, records map[string]osd) {
	lost := func(o *osd) bool {
		return !slices.ContainsFunc(list, func(d disk) bool { return d.found.is(o) })
	}
	for _, fits := range []func(*disk, *osd) bool{
		// an entry with gone may have the former path of another disk
		func(d *disk, o *osd) bool { return d.found.is(o) && !d.Gone },
		// another disk may have its path by now
		func(d *disk, o *osd) bool { return d.Gone && d.Path == o.Path && lost(o) },
		func(d *disk, o *osd) bool { return d.found.is(o) },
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
func (b *reconciler) unconfigured(o *osd, path string) disk {
	d := disk{CephDisk: spec.CephDisk{Path: path}, record: o}
	d.found, d.readErr = b.inspectDisk(path)
	if d.action, d.refused = decide(d.CephDisk, o, d.found, d.readErr, b.fsid()); d.action == serve {
		d.refused = fmt.Errorf(
			"disk %s has OSD %d but is not in the configuration; add it, with leave: true to retire it",
			path, o.ID)
	}
	return d
}

func (a *Agent) readDisk(path string) (*contents, error) {
	device, err := a.OpenDisk(path, false)
	if err != nil {
		return nil, err
	}
	defer device.Close()
	found, err := inspect(device, device.Size(), func() ([]string, error) { return a.Signatures(path) })
	if err != nil {
		return nil, err
	}
	found.size = device.Size()
	return &found, nil
}

// wipe erases both ends of a disk, which hold all known signatures, and then marks the disk.
func (a *Agent) wipe(o *osd) error {
	device, err := a.OpenDisk(o.Path, true)
	if err != nil {
		return err
	}
	defer device.Close()
	head := make([]byte, min(edge, device.Size()))
	tail := append(make([]byte, len(head)-markSize), newMark(o.UUID)...)
	_, err = device.WriteAt(head, 0)
	for _, at := range []int64{1 << 30, 10 << 30, 100 << 30, 1000 << 30} { // since Ceph 19, copies of BlueStore's label
		if err == nil && at+labelSize <= device.Size() {
			_, err = device.WriteAt(make([]byte, labelSize), at)
		}
	}
	if err == nil {
		err = device.Sync() // the wipe must be durable before the mark
	}
	if err == nil {
		_, err = device.WriteAt(tail, device.Size()-int64(len(tail)))
	}
	if err == nil {
		err = device.Sync()
	}
	if err != nil {
		return fmt.Errorf("cannot wipe disk %s: %w", o.Path, err)
	}
	return nil
}

func sorted[T any](m map[string]T) []string {
	keys := make([]string, 0, len(m))
	for key := range m {
		keys = append(keys, key)
	}
	slices.Sort(keys)
	return keys
}
