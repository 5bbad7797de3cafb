package ceph

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"roost/appliance/component"
)

// An OSD on a dying disk blocks I/O each time it joins, and is marked out only after it has been down for 30 minutes.
// systemd therefore restarts it after growing delays. Any explicit start resets those, so the steps leave such a unit
// alone, and [supervisor.reviewBackoffs] starts it only for a reason.

// supervisor ends the restart delays of this host's OSDs, and corrects their device classes.
type supervisor struct {
	plan
	runner
	cache     *statusCache
	records   *recordStore
	inspector *inspector
	inventory *inventory
	osds      *osdDaemons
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

// isSupervised returns nil if an OSD runs, or systemd is going to restart it.
func (ds *osdDaemons) isSupervised(ctx context.Context, o *osd) error {
	err := component.Runs(ctx, ds.Machine, ds.Root, o.unit(), "active", "reloading", "activating", "deactivating")
	if errors.Is(err, component.ErrOutdated) {
		return nil
	}
	return err
}

// circumstances is an observation of an OSD that waits for its restart.
type circumstances struct {
	inputs       string // its unit and settings
	disk, quorum bool   // its disk is readable; the monitors respond
	outage       bool   // clients may be waiting for it
	restarts     int    // by systemd; it identifies the delay, also if no observation saw the OSD run
}

// backoff follows an OSD through a delay.
type backoff struct {
	since    time.Time     // when the delay was first seen; zero if there is none
	past     circumstances // the first inputs, and whether disk and quorum were there all the time
	returned time.Time     // last start for the return of its disk, which a dying one repeats
}

// ends records an observation, and reports whether the OSD should start now.
func (w *backoff) ends(seen circumstances, now time.Time) bool {
	if w.since.IsZero() || seen.restarts != w.past.restarts {
		w.since, w.past = now, seen
	}
	w.past.disk, w.past.quorum = w.past.disk && seen.disk, w.past.quorum && seen.quorum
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

// backoffs has the delay of each OSD, by its UUID.
type backoffs map[string]*backoff

// reviewBackoffs ends the delays that do more harm than good.
func (sv *supervisor) reviewBackoffs(ctx context.Context, delays backoffs) error {
	records, err := sv.records.all()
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

func (sv *supervisor) reviewBackoff(ctx context.Context, o *osd, w *backoff) error {
	u := o.unit()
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
	settings, err := os.ReadFile(sv.path(settingsFile))
	if err != nil {
		return err
	}
	found, _ := sv.inspector.inspectDisk(o.Path) // the steps report an error
	seen := circumstances{inputs: u.File().Text + string(settings), disk: o.isOn(found), restarts: restarts}
	if c, err := sv.cache.clusterStatus(ctx); err == nil {
		// If all OSDs have failed, none is left to report that.
		seen.quorum = true
		seen.outage = memberOf(c.OSDs, o).Up == 1 ||
			c.any("down", "incomplete", "peered", "stale", "unknown", "recovery_unfound", "backfill_unfound")
	}
	if !w.ends(seen, sv.Now()) {
		return nil
	}
	return sv.osds.startOSD(ctx, o)
}

// resetBackoff discards the failures of a unit that has become stable, which systemd never does.
func (sv *supervisor) resetBackoff(ctx context.Context, u component.Unit) error {
	started, err := sv.Machine.UnitStarted(ctx, u.Name)
	if err != nil || sv.Now().Sub(started) < backoffReset || sv.runs(ctx, u) != nil {
		return err
	}
	return sv.Machine.ResetRestarts(ctx, u.Name)
}

// checkService returns nil if the unit of an OSD is active.
func (ds *osdDaemons) checkService(ctx context.Context, o *osd) error {
	unit := o.unit().Name
	state, err := ds.Machine.UnitState(ctx, unit)
	if err != nil || state == "active" {
		return err
	}
	if n, _ := ds.Machine.Restarts(ctx, unit); n > 1 { // otherwise the state is all that is known
		return fmt.Errorf("%s of disk %s keeps failing, and is restarted after delays of up to %.0f hours",
			osdName(o.ID), o.Path, maxBackoff.Hours())
	}
	return fmt.Errorf("the service of disk %s (OSD %d) is %s", o.Path, o.ID, state)
}
