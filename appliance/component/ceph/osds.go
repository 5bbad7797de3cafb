package ceph

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"roost/appliance/component"
	"roost/images/sleep"
)

// osdDaemons creates and starts the OSDs of this host.
type osdDaemons struct {
	plan
	runner
	client    *cephClient
	cache     *statusCache
	issued    *issuedKeys
	records   *recordStore
	inspector *inspector
	inventory *inventory
}

// checkDisks returns nil if no disk needs operator action.
func (inv *inventory) checkDisks(context.Context) error {
	list, err := inv.disks()
	if err != nil {
		return err
	}
	var all []error
	for _, d := range list {
		if d.refused != nil {
			all = append(all, d.refused)
		}
	}
	return oneLine(all)
}

// hasOSDs returns nil if every usable disk has an OSD that has been started.
func (ds *osdDaemons) hasOSDs(ctx context.Context) error {
	list, err := ds.inventory.disks()
	if err != nil {
		return err
	}
	for _, d := range list {
		switch d.action {
		case create, adopt:
			return fmt.Errorf("disk %s has no OSD yet", d.Path)
		case drop:
			return fmt.Errorf("OSD %d of disk %s was purged, or has moved to another host", d.record.ID, d.Path)
		case serve:
			if d.record.Path != d.Path {
				return fmt.Errorf("disk %s was %s before", d.Path, d.record.Path)
			}
			if d.record.Size != d.found.size {
				return fmt.Errorf("the size of disk %s is not recorded yet", d.Path)
			}
			if err := ds.isSupervised(ctx, d.record); err != nil {
				return fmt.Errorf("disk %s: %w", d.Path, err)
			}
		}
	}
	return nil
}

// ensureOSDs creates missing OSDs and starts stopped ones. It works in parallel, because most of the time is spent
// waiting for disks. It leaves restarts to [restarter.restartOSDs].
func (ds *osdDaemons) ensureOSDs(ctx context.Context) error {
	if err := ds.awaitFormatting(ctx); err != nil {
		return err
	}
	ds.cache.invalidate()
	_, unreachable := ds.cache.clusterStatus(ctx)
	list, err := ds.inventory.disks()
	if err == nil && unreachable == nil {
		list, err = ds.dropRecords(ctx, list)
	}
	if err != nil {
		return err
	}
	failed, created := make([]error, len(list)), false
	var group sync.WaitGroup
	for i, d := range list {
		switch {
		case d.action != serve && d.action != create && d.action != adopt:
		case d.action != serve && unreachable != nil: // existing OSDs start, and wait for the monitors
			failed[i] = fmt.Errorf("disk %s: %w", d.Path, unreachable)
		default:
			created = created || d.action == create
			group.Go(func() { failed[i] = ds.ensureOSD(ctx, d) })
		}
	}
	group.Wait()
	ds.cache.invalidate()
	if created { // the last known OSD map must have the new OSDs
		_, err = ds.cache.clusterStatus(ctx)
	}
	return oneLine(append(failed, err))
}

// awaitFormatting waits for the units that a canceled step left running; systemd limits their time. A disk must not be
// inspected meanwhile, because ceph-osd fails to create an OSD that has been completed since.
func (ds *osdDaemons) awaitFormatting(ctx context.Context) error {
	for {
		if ids, err := ds.osdsInCreation(ctx); err != nil || len(ids) == 0 {
			return err
		}
		if !sleep.For(ctx, 200*time.Millisecond) {
			return ctx.Err()
		}
	}
}

// dropRecords forgets the OSDs that are no longer this host's, before their IDs are reused. It returns the disks
// afterwards.
func (ds *osdDaemons) dropRecords(ctx context.Context, list []disk) ([]disk, error) {
	if !slices.ContainsFunc(list, func(d disk) bool { return d.action == drop }) {
		return list, nil
	}
	for _, d := range list {
		if d.action != drop {
			continue
		}
		if err := ds.removeUnits(ctx, d.record); err != nil {
			return nil, err
		}
		if err := ds.records.deleteRecord(d.record); err != nil {
			return nil, err
		}
	}
	return ds.inventory.disks()
}

func (ds *osdDaemons) ensureOSD(ctx context.Context, d disk) (err error) {
	o := d.record
	switch d.action {
	case adopt:
		o, err = ds.adopt(d)
	case create:
		o, err = ds.create(ctx, d)
	case serve:
		if o.Path != d.Path || o.Size != d.found.size { // the OSD keeps running
			err = ds.records.editRecord(o, func(o *osd) { o.Path, o.Size = d.Path, d.found.size })
		}
		err = errors.Join(err, ds.writeCredentials(o))
	}
	if err != nil {
		return err
	}
	if ds.runs(ctx, o.unit()) == nil || d.action == serve && ds.isSupervised(ctx, o) == nil {
		return nil
	}
	return ds.startOSD(ctx, o)
}

func (ds *osdDaemons) startOSD(ctx context.Context, o *osd) error {
	u := o.unit()
	if err := u.File().Write(ds.Root); err != nil {
		return err
	}
	return ds.Machine.StartUnit(ctx, u.Name)
}

// adopt records an existing OSD of this cluster, such as after a reinstallation of the host.
func (ds *osdDaemons) adopt(d disk) (*osd, error) {
	id, err := strconv.Atoi(d.found.osd.meta["whoami"])
	if err != nil {
		return nil, fmt.Errorf("cannot use disk %s: its label has no OSD number", d.Path)
	}
	o := &osd{Path: d.Path, UUID: d.found.osd.uuid, ID: id, Encrypted: d.found.osd.encrypted, Created: true,
		Size: d.found.size}
	if err := ds.records.saveRecord(o); err != nil {
		return nil, err
	}
	return o, ds.writeCredentials(o)
}

// create creates an OSD on a disk. It resumes from the state of the records, the cluster and the disk; each part is
// idempotent.
func (ds *osdDaemons) create(ctx context.Context, d disk) (*osd, error) {
	o := d.record
	if o == nil {
		o = &osd{UUID: newUUID(), ID: -1}
	}
	o.Path, o.Size = d.Path, d.found.size
	if !o.isOn(d.found) {
		o.Encrypted = ds.inventory.encrypts(d.CephDisk)
	}
	if err := ds.records.saveRecord(o); err != nil {
		return nil, err
	}
	if o.isOn(d.found) && d.found.osd != nil && d.found.osd.finished() { // interrupted after mkfs
		o.Created = true
		return o, errors.Join(ds.records.saveRecord(o), ds.writeCredentials(o))
	}
	if !o.isOn(d.found) {
		if err := ds.inspector.wipe(o.Path, o.UUID); err != nil {
			return nil, err
		}
	}
	if o.ID < 0 {
		// Register after marking the disk, so that a registered OSD is always found again, regardless of its path.
		keys, err := ds.issued.keys()
		if err != nil {
			return nil, err
		}
		out, err := ds.client.AsBootstrap().NewOSD(ctx, o.UUID, o.key(keys), d.Class)
		if err != nil {
			return nil, err
		}
		if o.ID, err = strconv.Atoi(strings.TrimSpace(string(out))); err != nil {
			return nil, fmt.Errorf("cannot create an OSD on disk %s: Ceph returned %q instead of its number",
				d.Path, out)
		}
		if err := ds.records.saveRecord(o); err != nil {
			return nil, err
		}
	}
	if err := ds.markOut(ctx, o); err != nil {
		return nil, err
	}
	if err := ds.format(ctx, o); err != nil {
		return nil, err
	}
	found, err := ds.inspector.inspectDisk(d.Path)
	if err != nil {
		return nil, err
	}
	if o.Created = true; !o.isOn(found) {
		return nil, fmt.Errorf("cannot create an OSD on disk %s: afterwards the disk contains %s", d.Path, found)
	}
	return o, ds.records.saveRecord(o)
}

// key returns the OSD's cephx key. It is derived from a site secret, so a reinstalled host can derive it again.
func (o *osd) key(keys map[string]string) string { return keyOf([]byte(keys[osdKeys]), o.UUID) }

// writeCredentials writes the credentials of an OSD's services.
func (ds *osdDaemons) writeCredentials(o *osd) error {
	keys, err := ds.issued.keys()
	if err != nil {
		return err
	}
	if o.Encrypted {
		if err := ds.writePassphrases(o); err != nil {
			return err
		}
	}
	return component.File{Path: o.keyringFile(), Mode: 0o600, Text: keyring(fmt.Sprintf("osd.%d", o.ID),
		o.key(keys), nil)}.Write(ds.Root)
}

const formatTimeout = 5 * time.Minute // for one OSD on a slow disk

// format runs the service that creates the OSD and waits for it. It overwrites the remains of an interrupted run.
func (ds *osdDaemons) format(ctx context.Context, o *osd) error {
	u := o.mkfsUnit(ds.issued.fsid())
	if err := u.File().Write(ds.Root); err != nil {
		return err
	}
	if err := ds.Machine.StopUnit(ctx, u.Name); err != nil {
		// The unit may be left over from a killed daemon, or from an OSD with the same ID.
		return err
	}
	if err := ds.Machine.StartUnit(ctx, u.Name); err != nil {
		return err
	}
	within, cancel := context.WithTimeout(ctx, formatTimeout)
	defer cancel()
	ticker := time.NewTicker(100 * time.Millisecond)
	defer ticker.Stop()
	for {
		state, err := ds.Machine.UnitState(ctx, u.Name)
		switch {
		case err != nil:
			return err
		case state == "active":
			return nil
		case state == "failed":
			return fmt.Errorf("cannot create an OSD on disk %s: %s failed; see 'roost host logs HOST --unit %[2]s'",
				o.Path, u.Name)
		}
		select {
		case <-within.Done():
			return fmt.Errorf("cannot create an OSD on disk %s: %s is %s: %w", o.Path, u.Name, state, within.Err())
		case <-ticker.C:
		}
	}
}

// oneLine joins errors into a single-line error.
func oneLine(list []error) error {
	var texts []string
	for _, err := range list {
		if err != nil {
			texts = append(texts, err.Error())
		}
	}
	if len(texts) == 0 {
		return nil
	}
	return errors.New(strings.Join(texts, "; "))
}

// asOSD returns the identity of one of this host's OSDs, which may change its own weight.
func (ds *osdDaemons) asOSD(o *osd) identity {
	return identity{User: osdName(o.ID), Keyring: ds.path(o.keyringFile())}
}
