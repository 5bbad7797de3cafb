package ceph

import (
	"context"
	"encoding/json"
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

// checkDisks returns nil if no disk needs operator action.
func (b *reconciler) checkDisks(context.Context) error {
	list, err := b.disks()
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
func (b *reconciler) hasOSDs(ctx context.Context) error {
	list, err := b.disks()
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
			if err := b.isSupervised(ctx, d.record); err != nil {
				return fmt.Errorf("disk %s: %w", d.Path, err)
			}
		}
	}
	return nil
}

// ensureOSDs creates missing OSDs and starts stopped ones. It works in parallel, because most of the time is spent
// waiting for disks. It leaves restarts to [reconciler.restartOSDs].
func (b *reconciler) ensureOSDs(ctx context.Context) error {
	if err := b.awaitFormatting(ctx); err != nil {
		return err
	}
	b.invalidate()
	_, unreachable := b.clusterStatus(ctx)
	list, err := b.disks()
	if err == nil && unreachable == nil {
		list, err = b.dropRecords(ctx, list)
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
			group.Go(func() { failed[i] = b.ensureOSD(ctx, d) })
		}
	}
	group.Wait()
	b.invalidate()
	if created { // the last known OSD map must have the new OSDs
		_, err = b.clusterStatus(ctx)
	}
	return oneLine(append(failed, err))
}

// awaitFormatting waits for the units that a canceled step left running; systemd limits their time. A disk must not be
// inspected meanwhile, because ceph-osd fails to create an OSD that has been completed since.
func (b *reconciler) awaitFormatting(ctx context.Context) error {
	for {
		if ids, err := b.osdsInCreation(ctx); err != nil || len(ids) == 0 {
			return err
		}
		if !sleep.For(ctx, 200*time.Millisecond) {
			return ctx.Err()
		}
	}
}

// dropRecords forgets the OSDs that are no longer this host's, before their IDs are reused. It returns the disks
// afterwards.
func (b *reconciler) dropRecords(ctx context.Context, list []disk) ([]disk, error) {
	if !slices.ContainsFunc(list, func(d disk) bool { return d.action == drop }) {
		return list, nil
	}
	for _, d := range list {
		if d.action != drop {
			continue
		}
		if err := b.removeUnits(ctx, d.record); err != nil {
			return nil, err
		}
		if err := b.deleteRecord(d.record); err != nil {
			return nil, err
		}
	}
	return b.disks()
}

func (b *reconciler) ensureOSD(ctx context.Context, d disk) (err error) {
	o := d.record
	switch d.action {
	case adopt:
		o, err = b.adopt(d)
	case create:
		o, err = b.create(ctx, d)
	case serve:
		if o.Path != d.Path || o.Size != d.found.size { // the OSD keeps running
			err = b.editRecord(o, func(o *osd) { o.Path, o.Size = d.Path, d.found.size })
		}
		err = errors.Join(err, b.writeCredentials(o))
	}
	if err != nil {
		return err
	}
	if b.runs(ctx, o.unit()) == nil || d.action == serve && b.isSupervised(ctx, o) == nil {
		return nil
	}
	return b.startOSD(ctx, o)
}

func (b *reconciler) startOSD(ctx context.Context, o *osd) error {
	u := o.unit()
	if err := u.File().Write(b.Root); err != nil {
		return err
	}
	return b.Machine.StartUnit(ctx, u.Name)
}

// adopt records an existing OSD of this cluster, such as after a reinstallation of the host.
func (b *reconciler) adopt(d disk) (*osd, error) {
	id, err := strconv.Atoi(d.found.osd.meta["whoami"])
	if err != nil {
		return nil, fmt.Errorf("cannot use disk %s: its label has no OSD number", d.Path)
	}
	o := &osd{Path: d.Path, UUID: d.found.osd.uuid, ID: id, Encrypted: d.found.osd.encrypted, Created: true,
		Size: d.found.size}
	if err := b.saveRecord(o); err != nil {
		return nil, err
	}
	return o, b.writeCredentials(o)
}

// create creates an OSD on a disk. It resumes from the state of the records, the cluster and the disk; each part is
// idempotent.
func (b *reconciler) create(ctx context.Context, d disk) (*osd, error) {
	o := d.record
	if o == nil {
		o = &osd{UUID: newUUID(), ID: -1}
	}
	o.Path, o.Size = d.Path, d.found.size
	if !d.found.is(o) {
		o.Encrypted = b.encrypts(d.CephDisk)
	}
	if err := b.saveRecord(o); err != nil {
		return nil, err
	}
	if d.found.is(o) && d.found.osd != nil && d.found.osd.finished() { // interrupted after mkfs
		o.Created = true
		return o, errors.Join(b.saveRecord(o), b.writeCredentials(o))
	}
	if !d.found.is(o) {
		if err := b.wipe(o); err != nil {
			return nil, err
		}
	}
	if o.ID < 0 {
		// Register after marking the disk, so that a registered OSD is always found again, regardless of its path.
		keys, err := b.keys()
		if err != nil {
			return nil, err
		}
		secret, err := json.Marshal(map[string]string{"cephx_secret": o.key(keys), "crush_device_class": d.Class})
		if err != nil {
			return nil, err
		}
		out, err := b.ceph(ctx, secret, b.asBootstrap("osd", "new", o.UUID, "--in-file", "-")...)
		if err != nil {
			return nil, err
		}
		if o.ID, err = strconv.Atoi(strings.TrimSpace(string(out))); err != nil {
			return nil, fmt.Errorf("cannot create an OSD on disk %s: Ceph returned %q instead of its number",
				d.Path, out)
		}
		if err := b.saveRecord(o); err != nil {
			return nil, err
		}
	}
	if err := b.markOut(ctx, o); err != nil {
		return nil, err
	}
	if err := b.format(ctx, o); err != nil {
		return nil, err
	}
	found, err := b.inspectDisk(d.Path)
	if err != nil {
		return nil, err
	}
	if o.Created = true; !found.is(o) {
		return nil, fmt.Errorf("cannot create an OSD on disk %s: afterwards the disk contains %s", d.Path, found)
	}
	return o, b.saveRecord(o)
}

// key returns the OSD's cephx key. It is derived from a site secret, so a reinstalled host can derive it again.
func (o *osd) key(keys map[string]string) string { return keyOf([]byte(keys[osdKeys]), o.UUID) }

// writeCredentials writes the credentials of an OSD's services.
func (b *reconciler) writeCredentials(o *osd) error {
	keys, err := b.keys()
	if err != nil {
		return err
	}
	if o.Encrypted {
		if err := b.writePassphrases(o); err != nil {
			return err
		}
	}
	return component.File{Path: o.keyringFile(), Mode: 0o600, Text: keyring(fmt.Sprintf("osd.%d", o.ID),
		o.key(keys), nil)}.Write(b.Root)
}

const formatTimeout = 5 * time.Minute // for one OSD on a slow disk

// format runs the service that creates the OSD and waits for it. It overwrites the remains of an interrupted run.
func (b *reconciler) format(ctx context.Context, o *osd) error {
	u := o.mkfsUnit(b.fsid())
	if err := u.File().Write(b.Root); err != nil {
		return err
	}
	if err := b.Machine.StopUnit(ctx, u.Name); err != nil {
		// The unit may be left over from a killed daemon, or from an OSD with the same ID.
		return err
	}
	if err := b.Machine.StartUnit(ctx, u.Name); err != nil {
		return err
	}
	within, cancel := context.WithTimeout(ctx, formatTimeout)
	defer cancel()
	ticker := time.NewTicker(100 * time.Millisecond)
	defer ticker.Stop()
	for {
		state, err := b.Machine.UnitState(ctx, u.Name)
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
