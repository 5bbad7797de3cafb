package fleet

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"roost/appliance/api"
	"roost/appliance/fleet/link"
	"roost/images"
	"roost/images/depot"
)

// UplinkGate is the gate in the failure of a host that could not reach the hub during its trial; see package updater.
const UplinkGate = "hub:link"

// Updates rolls releases out to the site's hosts.
type Updates interface {
	// Start starts an update, or with want.DryRun returns its plan.
	Start(ctx context.Context, by Actor, want *api.Update) (*api.Update, error)
	// Latest returns the newest update, or nil.
	Latest(context.Context) (*api.Update, error)
	// Revert ends a paused update, and rolls back the hosts that it has updated if that loses nothing. It returns
	// an error of kind Busy, for a limited time, while a host is still changing its release.
	Revert(ctx context.Context, by Actor, id string) error
	// Clear lets the hosts try a release again.
	Clear(ctx context.Context, by Actor, release images.Digest) error
}

// Releases is the site's depot.
type Releases interface {
	// Find returns a release, or nil if the depot does not have it.
	Find(context.Context, images.Digest) (*api.Release, error)
	// Copy verifies the signature of a release and copies it, by a delta if the source has a suitable one.
	Copy(ctx context.Context, by Actor, r *depot.Release) error
}

func (m *Manager) reconcileUpdate(ctx context.Context) error {
	r, err := m.load(ctx)
	switch {
	case err != nil:
		return err
	case r.Update.busy():
		return m.followUpdate(ctx, r)
	}
	return m.prepare(ctx, &m.update, r.Update, func(ctx context.Context, task *api.Task) error {
		return m.prepareUpdate(ctx, r, task)
	})
}

// prepareUpdate copies the releases, and begins when the site and the hub are both ready.
func (m *Manager) prepareUpdate(ctx context.Context, r *Record, task *api.Task) error {
	site, err := m.config.Observe(ctx)
	if err != nil {
		return err
	}
	releases := site.Behind(task.Releases)
	if !r.Allows(api.AllowUpdate) {
		return refusalError{errors.New("cannot accept update: the site's membership does not allow updates")}
	}
	if len(releases) == 0 {
		return refusalError{errors.New("cannot accept update: no host runs an older release of its recipe")}
	}
	for _, release := range releases {
		if err := m.stage(ctx, r, task, release, site); err != nil {
			return err
		}
	}
	if !task.MayBegin {
		m.setProgress(&m.update, task, api.TaskStaged, "")
		return nil
	}
	if last := r.Update; task.Retry && last != nil && last.Uplink && slices.Equal(last.Releases, task.Releases) {
		for _, release := range releases {
			if err := m.config.Updates.Clear(ctx, hub(), release.Digest); err != nil {
				return err
			}
		}
	}
	status := api.TaskStatus{ID: task.ID, State: api.TaskStaged}
	for _, release := range releases {
		if status.Reason == "" {
			status.Reason, status.Window = m.blocker(ctx, release)
		}
	}
	m.setStatus(&m.update, status)
	if status.Reason != "" {
		return nil
	}
	m.warn(ctx, "cannot upload a backup before the update", m.uploadBackup(ctx, time.Now().Add(-time.Hour)))
	latest, err := m.config.Updates.Latest(ctx)
	if err != nil {
		return err
	}
	return m.begin(ctx, &m.update, task.ID, "begin update of hub", func(r *Record, status api.TaskStatus) {
		r.Update = &Task{TaskStatus: status, Releases: task.Releases, After: cmp.Or(latest, &api.Update{}).ID}
	})
}

// blocker returns why an update to a release would not start now, or "", and whether its window is closed.
func (m *Manager) blocker(ctx context.Context, release api.ReleaseRef) (reason string, window bool) {
	want := &api.Update{Release: api.Release{Digest: release.Digest}, DryRun: true}
	plan, err := m.config.Updates.Start(ctx, hub(), want)
	if err != nil {
		return err.Error(), false
	}
	var start time.Time
	note := ""
	for _, h := range plan.Hosts {
		if !h.ExpectedStart.IsZero() && (start.IsZero() || h.ExpectedStart.Before(start)) {
			start = h.ExpectedStart
		}
		if h.Note != "" && note == "" {
			note = h.Name + ": " + h.Note
		}
	}
	switch {
	case note != "": // the update would wait, or put an unhealthy host on trial without a person
		return note, start.After(plan.Started)
	case start.After(plan.Started):
		return windowReason(start), true
	case start.IsZero():
		return "the update is blocked", false
	}
	return "", false
}

func windowReason(opens time.Time) string {
	return "the update window opens at " + opens.UTC().Format("2006-01-02 15:04 MST")
}

// stage copies a release to the site's depot, unless it is there.
func (m *Manager) stage(
	ctx context.Context, r *Record, task *api.Task, want api.ReleaseRef, site *api.FleetReport,
) error {
	mismatch := refusalError{fmt.Errorf("cannot accept update: the hub's digest is not that of %s", want)}
	if have, err := m.config.Releases.Find(ctx, want.Digest); err != nil || have != nil {
		if err == nil && *have.Ref() != want {
			return mismatch
		}
		return err
	}
	s := m.linked()
	if s == nil {
		return errNoLink
	}
	m.setProgress(&m.update, task, api.TaskStaging, "")
	if err := m.awaitDelta(ctx, s, want, site); err != nil {
		return err
	}
	bulk := link.NewClient(s.config)
	defer bulk.Close()
	rate, _ := r.Rate.Bytes() // validated when it was stored
	from, err := depot.Open(ctx, "docker://"+link.Host+"/"+want.Name,
		depot.Options{Transport: bulk.Transport(), Rate: func() int64 { return rate }})
	if err != nil {
		return err
	}
	defer from.Close()
	release, err := from.Get(ctx, string(want.Digest))
	if err != nil {
		return err
	}
	if release.Document.Name != want.Name || release.Document.Version != want.Version {
		return mismatch
	}
	if err = m.config.Releases.Copy(ctx, hub(), release); api.Invalid.In(err) {
		return refusalError{err}
	}
	return err
}

// awaitDelta waits until the hub has made the delta from the release that the site runs, or has found that it cannot.
func (m *Manager) awaitDelta(ctx context.Context, s *session, want api.ReleaseRef, site *api.FleetReport) error {
	running := site.Releases()
	i := slices.IndexFunc(running, func(r api.ReleaseRef) bool {
		return r.Name == want.Name && r.Version.Compare(want.Version) < 0
	})
	for tick := newSignal(); ; {
		request := api.DeltaRequest{Release: want.Digest, Base: running[i].Digest}
		if err := s.Do(ctx, http.MethodPost, "/v1/link/deltas", request, nil); !api.Busy.In(err) {
			return err
		}
		if !tick.wait(ctx, m.config.Timing.Poll) {
			return ctx.Err()
		}
	}
}

// followUpdate advances a task that has begun: one update for each recipe. It does not need the hub.
func (m *Manager) followUpdate(ctx context.Context, r *Record) error {
	t := *r.Update
	t.Window = false
	t.Hosts = 0
	latest, err := m.config.Updates.Latest(ctx)
	if err != nil {
		return err
	}
	ours := latest != nil && latest.ID > t.After && latest.By == hub().Name
	switch {
	case t.Revert:
		if ours && latest.Undoes == "" && latest.State != api.Done {
			if err := m.config.Updates.Revert(ctx, hub(), latest.ID); err != nil {
				return err
			}
		}
		t.Revert = false
	case ours && latest.State == api.Paused && latest.PausedBy == "":
		t.State = api.TaskFailed
		t.Reason = failureOf(latest)
		t.Revert = true
		t.Uplink = cutUplink(latest)
		if t.Uplink {
			t.Outage = Probe(ctx, &r.FleetMembership, m.config.Route()) != nil
		}
	case latest != nil && latest.State != api.Done:
		t.Reason = latest.Reason
		t.Window = latest.WaitsFor == api.WaitsForWindow
		t.Hosts = finishedHosts(latest)
	default:
		if err := m.continueUpdate(ctx, &t, latest); err != nil {
			return err
		}
	}
	t.Reason = api.Sanitize(t.Reason, maxReason)
	if t.TaskStatus == r.Update.TaskStatus && t.Revert == r.Update.Revert {
		return nil
	}
	defer m.update.wake.notify()
	return m.change(ctx, hub(), "", func(r *Record) error { r.Update = &t; return nil })
}

// continueUpdate starts the update of the next recipe, or ends the task. No update of the site is running.
func (m *Manager) continueUpdate(ctx context.Context, t *Task, latest *api.Update) error {
	site, err := m.config.Observe(ctx)
	if err != nil {
		return err
	}
	behind := site.Behind(t.Releases)
	switch {
	case len(behind) == 0:
		t.State = api.TaskDone
		t.Reason = ""
		return nil
	case latest != nil && latest.By == hub().Name && joinedSince(site, latest):
	case latest != nil && latest.ID > t.After && (latest.By != hub().Name || latest.Release.Digest == behind[0].Digest):
		t.State = api.TaskFailed
		t.Reason = cmp.Or(latest.Reason, "an operator of the site has replaced the update")
		return nil
	}
	_, err = m.config.Updates.Start(ctx, hub(), &api.Update{Release: api.Release{Digest: behind[0].Digest}})
	if api.Invalid.In(err) || api.Conflict.In(err) || api.NotFound.In(err) {
		t.State = api.TaskFailed
		t.Reason = err.Error()
		return nil
	}
	return err
}

// joinedSince reports whether an update has succeeded, and only hosts that it did not know lack its release.
func joinedSince(site *api.FleetReport, u *api.Update) (joined bool) {
	for _, h := range site.Hosts {
		if h.Running == nil || h.Running.Name != u.Release.Name || h.Running.Version.Compare(u.Release.Version) >= 0 {
			continue
		}
		if slices.ContainsFunc(u.Hosts, func(known api.HostUpdate) bool { return known.Name == h.Name }) {
			return false
		}
		joined = true
	}
	return joined && u.Undoes == "" && u.Reason == ""
}

func finishedHosts(u *api.Update) (n int) {
	for _, h := range u.Hosts {
		if !h.Finished.IsZero() {
			n++
		}
	}
	return n
}

// failureOf returns why an update has paused. It omits the host's name if it can, so that the hub can group causes.
func failureOf(u *api.Update) string {
	for _, h := range u.Hosts {
		if h.Failure != nil && h.Failure.Reason != "" {
			return h.Failure.Reason
		}
	}
	return u.Reason
}

// cutUplink reports whether a host rolled back only because it could not reach the hub. That gate is listed last.
func cutUplink(u *api.Update) bool {
	return slices.ContainsFunc(u.Hosts, func(h api.HostUpdate) bool {
		return h.Failure != nil && h.Failure.Gate == UplinkGate
	})
}
