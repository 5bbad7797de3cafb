package osd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"roost/appliance/component"
	"roost/appliance/component/ceph/client"
	"roost/appliance/component/ceph/disk"
	"roost/appliance/component/ceph/plan"
	"roost/appliance/component/ceph/units"
	"roost/appliance/spec"
)

// An OSD on a dying disk blocks I/O each time it joins, and is marked out only after it has been down for 30 minutes.
// systemd therefore restarts it after growing delays. Any explicit start resets those, so the steps leave such a unit
// alone, and [Supervisor.ReviewBackoffs] starts it only for a reason.

// Supervisor ends the restart delays of this host's OSDs, and corrects their device classes.
type Supervisor struct {
	plan.Plan
	units.Runner
	Cache     *client.Cache
	Records   *Store
	Inspector *disk.Inspector
	Inventory *Inventory
	OSDs      *Daemons
	Now       func() time.Time
}

const (
	maxBackoff   = 4 * time.Hour
	backoffReset = 24 * time.Hour // an OSD that has run this long starts over with the shortest delay
	outageRetry  = time.Minute    // longest delay while data is unavailable
)

// backoffLines returns the settings for delays of 2 s, 12 s, 70 s, 7 min, 41 min, and then maxBackoff.
func backoffLines() []string {
	return []string{"RestartSteps=5", fmt.Sprintf("RestartMaxDelaySec=%.0f", maxBackoff.Seconds())}
}

// circumstances is an observation of an OSD that waits for its restart.
type circumstances struct {
	inputs       string // its unit and settings
	disk, quorum bool   // its disk is readable; the monitors respond
	outage       bool   // clients may be waiting for it
	restarts     int    // restarts by systemd, which identify the delay even if no observation saw it run
}

// backoff follows an OSD through a delay.
type backoff struct {
	since    time.Time     // time at which the delay was first seen; zero if there is none
	past     circumstances // the first inputs, and whether disk and quorum were there all the time
	returned time.Time     // last start for the return of its disk, which a dying one repeats
}

// ends records an observation, and reports whether the OSD should start now.
func (w *backoff) ends(seen circumstances, now time.Time) bool {
	if w.since.IsZero() || seen.restarts != w.past.restarts {
		w.since = now
		w.past = seen
	}
	w.past.disk = w.past.disk && seen.disk
	w.past.quorum = w.past.quorum && seen.quorum
	switch {
	case !seen.disk || !seen.quorum:
		return false
	case !w.past.quorum, w.past.inputs != seen.inputs, seen.outage && now.Sub(w.since).Abs() >= outageRetry:
	case !w.past.disk && now.Sub(w.returned).Abs() >= maxBackoff:
		w.returned = now
	default:
		return false
	}
	w.since = time.Time{}
	return true
}

// Backoffs has the delay of each OSD, by its UUID.
type Backoffs map[string]*backoff

// ReviewBackoffs ends the delays that do more harm than good.
func (sv *Supervisor) ReviewBackoffs(ctx context.Context, delays Backoffs) error {
	records, err := sv.Records.All()
	for uuid, o := range records {
		if delays[uuid] == nil {
			delays[uuid] = &backoff{}
		}
		if o.Created && !o.Retired && !o.Recreate {
			err = errors.Join(err, sv.reviewBackoff(ctx, &o, delays[uuid]))
		}
	}
	return err
}

func (sv *Supervisor) reviewBackoff(ctx context.Context, o *Record, w *backoff) error {
	u := o.Unit()
	restarts, err := sv.Machine.Restarts(ctx, u.Name)
	if err != nil || restarts == 0 {
		w.since = time.Time{}
		return err
	}
	waits, err := sv.Machine.AwaitsRestart(ctx, u.Name)
	if err != nil {
		return err
	}
	if !waits {
		w.since = time.Time{}
		return sv.resetBackoff(ctx, u)
	}
	settings, err := os.ReadFile(sv.Path(units.SettingsFile))
	if err != nil {
		return err
	}
	found, _ := sv.Inspector.Inspect(o.Path) // the steps report an error
	seen := circumstances{inputs: u.File().Text + string(settings), disk: o.IsOn(found), restarts: restarts}
	if c, err := sv.Cache.Status(ctx); err == nil {
		// If all OSDs have failed, none is left to report that.
		seen.quorum = true
		seen.outage = MemberOf(c.OSDs, o).Up == 1 ||
			c.AnyGroup("down", "incomplete", "peered", "stale", "unknown", "recovery_unfound", "backfill_unfound")
	}
	if !w.ends(seen, sv.Now()) {
		return nil
	}
	return sv.OSDs.StartOSD(ctx, o)
}

// resetBackoff discards the failures of a unit that has become stable, which systemd never does.
func (sv *Supervisor) resetBackoff(ctx context.Context, u component.Unit) error {
	started, err := sv.Machine.UnitStarted(ctx, u.Name)
	if err != nil || sv.Now().Sub(started) < backoffReset || sv.Runs(ctx, u) != nil {
		return err
	}
	return sv.Machine.ResetRestarts(ctx, u.Name)
}

// LabelDisks gives one of this host's OSDs its configured class. Ceph sets a class only if an OSD has none.
func (sv *Supervisor) LabelDisks(ctx context.Context) error {
	c := sv.Cache.Cached()
	if c == nil || !slices.ContainsFunc(sv.Spec.On(sv.Node), func(d spec.CephDisk) bool { return d.Class != "" }) {
		return nil
	}
	list, err := sv.Inventory.Disks()
	for _, d := range list {
		if o, refused := mislabeled(sv.Plan, c, d); o != nil && refused == nil {
			id := sv.OSDs.asOSD(d.Record)
			return errors.Join(sv.Cache.Change(ctx, client.RemoveDeviceClass(o.ID).As(id)),
				sv.Cache.Change(ctx, client.SetDeviceClass(o.ID, d.Class).As(id)))
		}
	}
	return err
}
