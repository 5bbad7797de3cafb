package osd

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"roost/appliance/component/ceph/client"
	"roost/appliance/component/ceph/disk"
	"roost/appliance/component/ceph/units"
	"roost/images/sleep"
)

// adopt records an existing OSD of this cluster, such as after a reinstallation of the host.
func (ds *Daemons) adopt(d Disk) (*Record, error) {
	id, err := strconv.Atoi(d.Found.OSD.Meta["whoami"])
	if err != nil {
		return nil, fmt.Errorf("cannot use disk %s: its label has no OSD number", d.Path)
	}
	o := &Record{Path: d.Path, UUID: d.Found.OSD.UUID, ID: id, Encrypted: d.Found.OSD.Encrypted, Created: true,
		Size: d.Found.Size}
	if err := ds.Records.Save(o); err != nil {
		return nil, err
	}
	return o, ds.WriteCredentials(o)
}

// create creates an OSD on a disk. It resumes from the state of the records, the cluster and the disk; each part is
// idempotent.
func (ds *Daemons) create(ctx context.Context, d Disk) (*Record, error) {
	o := d.Record
	if o == nil {
		o = &Record{UUID: disk.NewUUID(), ID: -1}
	}
	o.Path = d.Path
	o.Size = d.Found.Size
	if !o.IsOn(d.Found) {
		o.Encrypted = ds.Inventory.Encrypts(d.CephDisk)
	}
	if err := ds.Records.Save(o); err != nil {
		return nil, err
	}
	if o.IsOn(d.Found) && d.Found.OSD != nil && d.Found.OSD.Finished() { // interrupted after mkfs
		o.Created = true
		return o, errors.Join(ds.Records.Save(o), ds.WriteCredentials(o))
	}
	if !o.IsOn(d.Found) {
		if err := ds.Inspector.Wipe(o.Path, o.UUID); err != nil {
			return nil, err
		}
	}
	if o.ID < 0 {
		// Register after marking the disk, so that a registered OSD is always found again, regardless of its path.
		keys, err := ds.Issued.All()
		if err != nil {
			return nil, err
		}
		out, err := ds.Client.AsBootstrap().NewOSD(ctx, o.UUID, o.Key(keys), d.Class)
		if err != nil {
			return nil, err
		}
		o.ID, err = strconv.Atoi(strings.TrimSpace(string(out)))
		if err != nil {
			return nil, fmt.Errorf("cannot create an OSD on disk %s: Ceph returned %q instead of its number",
				d.Path, out)
		}
		if err := ds.Records.Save(o); err != nil {
			return nil, err
		}
	}
	if err := ds.markOut(ctx, o); err != nil {
		return nil, err
	}
	if err := ds.format(ctx, o); err != nil {
		return nil, err
	}
	found, err := ds.Inspector.Inspect(d.Path)
	if err != nil {
		return nil, err
	}
	o.Created = true
	if !o.IsOn(found) {
		return nil, fmt.Errorf("cannot create an OSD on disk %s: afterwards the disk contains %s", d.Path, found)
	}
	return o, ds.Records.Save(o)
}

// markOut marks an OSD out that has not been formatted yet.
func (ds *Daemons) markOut(ctx context.Context, o *Record) error {
	if err := ds.WriteCredentials(o); err != nil {
		return err
	}
	return ds.Client.As(ds.asOSD(o)).Do(ctx, client.MarkOut(o.ID))
}

const formatTimeout = 5 * time.Minute // limit for one OSD on a slow disk

// format runs the service that creates the OSD and waits for it. It overwrites the remains of an interrupted run.
func (ds *Daemons) format(ctx context.Context, o *Record) error {
	u := o.mkfsUnit(ds.Issued.FSID())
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

// awaitFormatting waits for the units that a canceled step left running; systemd limits their time. A disk must not be
// inspected meanwhile, because ceph-osd fails to create an OSD that has been completed since.
func (ds *Daemons) awaitFormatting(ctx context.Context) error {
	for {
		if ids, err := ds.OSDsInCreation(ctx); err != nil || len(ids) == 0 {
			return err
		}
		if !sleep.For(ctx, 200*time.Millisecond) {
			return ctx.Err()
		}
	}
}

// OSDsInCreation returns the IDs of the OSDs that are being created on this host.
func (ds *Daemons) OSDsInCreation(ctx context.Context) (ids []string, err error) {
	units, err := filepath.Glob(ds.Path(units.Dir + "/ceph-osd-make@*.service"))
	for _, path := range units {
		unit := filepath.Base(path)
		if state, err := ds.Machine.UnitState(ctx, unit); err == nil && state == "activating" {
			ids = append(ids, strings.TrimSuffix(strings.TrimPrefix(unit, "ceph-osd-make@"), ".service"))
		}
	}
	return ids, err
}
