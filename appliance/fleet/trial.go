package fleet

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"roost/appliance/api"
)

// A trial begins when the manager observes a change of the settings in the store, whoever has made it, or when it
// applies an order. A new connection to the hub confirms it. Without one, the site returns to the confirmed settings.
// All its state but the timer is in the record, so the next active controller continues it.
//
// Rejected: a hook in each verb, which the next verb would forget; applying a change again if the hub is unreachable
// without it, too, because a typo during an outage would then cut the site off.

const (
	trialDeadline = 10 * time.Minute // default of [Timing.Deadline]
	// undoneFor is how long the site reports an undone change, unless another one follows.
	undoneFor = 7 * day

	cutReason = "the site could not reach the hub with the new configuration"
)

// TrialWarnings announces the trial of a change between two configurations, if it gets one. r may be nil.
func (r *Record) TrialWarnings(before, after any) []string {
	if r == nil || !r.Linked {
		return nil
	}
	have := Settings{}
	changed := Settings{}
	have.Add(SiteScope, before)
	changed.Add(SiteScope, after)
	maps.DeleteFunc(changed, func(key, value string) bool { return have[key] == value })
	if len(changed) == 0 {
		return nil
	}
	const text = "The change of %s is a trial: the site undoes it unless it reaches its hub within %.0f minutes; " +
		"roost site membership shows the result."
	return []string{fmt.Sprintf(text, strings.Join(changed.fields(), ", "), trialDeadline.Minutes())}
}

// trial is the state of a trial that need not survive a failover.
type trial struct {
	mu    sync.Mutex // held while settings are observed or undone; guards the times
	since time.Time  // time of the last change that this process has seen or made
	began time.Time  // time at which this process has applied an order, or has become active
}

// Undone describes the last change that the site has undone.
type Undone struct {
	Text string    `json:"text"`
	Time time.Time `json:"time"`
}

// recent returns the description of a recently undone change, or "". u may be nil.
func (u *Undone) recent() string {
	if u == nil || time.Since(u.Time) > undoneFor {
		return ""
	}
	return u.Text
}

// observe records the settings and the state of the link, and returns the record with the snapshot.
func (m *Manager) observe(ctx context.Context) (*Record, *Snapshot, error) {
	m.trial.mu.Lock()
	defer m.trial.mu.Unlock()
	return m.observeLocked(ctx)
}

// observeLocked records both in one step, so that a change which cuts the link is never taken for one without a link.
func (m *Manager) observeLocked(ctx context.Context) (*Record, *Snapshot, error) {
	up := m.linked() != nil
	r, err := m.load(ctx)
	if err != nil {
		return nil, nil, err
	}
	now, err := m.config.Paths.Show(ctx)
	if err != nil || r.Offline {
		return r, now, err
	}
	next := r.Path.observe(now.Settings, r.Linked || up)
	changed := !next.equal(r.Path)
	if !changed && r.Linked == up {
		return r, now, nil
	}
	if changed {
		m.trial.since = time.Now()
	}
	err = m.change(ctx, hub(), "", func(stored *Record) error {
		r = stored
		if r.Offline {
			return nil
		}
		if changed {
			r.LastUndone = nil
		}
		r.setPath(next)
		r.Linked = up
		return nil
	})
	return r, now, err
}

// setPath replaces the path. A site that is restored from a backup with other settings might never reach its hub.
func (r *Record) setPath(next Path) {
	if r.Path.Confirmed != nil && !maps.Equal(r.Path.Confirmed, next.Confirmed) {
		r.BackupDue++
	}
	r.Path = next
}

// restartTrial gives the settings the full time of a trial.
func (m *Manager) restartTrial() {
	m.trial.mu.Lock()
	defer m.trial.mu.Unlock()
	m.trial.since = time.Now()
	m.trial.began = m.trial.since
}

// trialAge returns for how long this process has had an order on trial.
func (m *Manager) trialAge() time.Duration {
	m.trial.mu.Lock()
	defer m.trial.mu.Unlock()
	return time.Since(m.trial.began)
}

// reviewTrial confirms or undoes what is on trial, once that is due.
func (m *Manager) reviewTrial(ctx context.Context) error {
	m.trial.mu.Lock()
	before, tested, err := m.observeLocked(ctx)
	since := m.trial.since
	m.trial.mu.Unlock()
	if err != nil || time.Since(since) < m.config.Timing.Confirm ||
		len(before.Path.onTrial(tested.Active)) == 0 && !before.Configure.needsLink() {
		return err
	}
	cut := Probe(ctx, &before.FleetMembership, m.config.Route())
	if ctx.Err() != nil || cut != nil && time.Since(since) < m.config.Timing.Deadline {
		return ctx.Err()
	}
	m.trial.mu.Lock()
	defer m.trial.mu.Unlock()
	r, now, err := m.observeLocked(ctx)
	switch {
	case err != nil || r.Offline || !m.trial.since.Equal(since): // the result is for other settings
		return err
	case cut != nil:
		return m.undo(ctx, r, now.Active, cut)
	}
	if r.Configure.needsLink() && !r.Configure.awaitsApplications() &&
		(tested.Applied || tested.Refused || tested.Holding) {
		if err := m.confirmOrder(ctx, *r.Configure); err != nil {
			return err
		}
	}
	var inUse []string // none while a network change waits for other hosts
	if tested.Applied {
		inUse = pathFields()
	} else if tested.Holding {
		inUse = heldApplies()
	}
	fields := slices.DeleteFunc(r.Path.onTrial(now.Active).fields(), func(name string) bool {
		return !slices.Contains(inUse, name)
	})
	m.trial.since = time.Now()
	if len(fields) == 0 {
		return nil
	}
	return m.change(ctx, hub(), "confirm change of "+strings.Join(fields, ", "), func(r *Record) error {
		r.setPath(r.Path.confirm(now.Active, inUse))
		return nil
	})
}

// undo returns to the confirmed settings, and rolls back an order on trial. It does not need the hub.
func (m *Manager) undo(ctx context.Context, r *Record, active string, cause error) error {
	var order *Task
	changed := r.Path.replaced().in(SiteScope, active) // with the values to return to
	if r.Configure.needsLink() {
		order = new(*r.Configure)
		maps.Copy(changed, order.Confirmed.in(SiteScope, active)) // the rollback brings back untested ones
		if err := m.rollBackOrder(ctx, order, cutReason); err != nil {
			return err
		}
	}
	text := fmt.Sprintf("the site has undone a change of %s: %v", strings.Join(changed.fields(), ", "), cause)
	for _, scope := range []string{SiteScope, active} { // the host's values follow the site's if they are equal
		if err := m.changeSettings(ctx, scope, changed.in(scope)); isFinal(err) {
			text = fmt.Sprintf("the site cannot reach the hub after a change of %s, and cannot undo all of it: %v",
				strings.Join(changed.fields(), ", "), err)
		} else if err != nil {
			return err
		}
	}
	now, err := m.config.Paths.Show(ctx)
	if err != nil {
		return err
	}
	action := ""
	if len(changed) > 0 {
		action = "undo change of " + strings.Join(changed.fields(), ", ")
	}
	return m.change(ctx, hub(), action, func(r *Record) error {
		if order != nil {
			r.saveOrder(*order)
		}
		if len(changed) > 0 {
			r.LastUndone = &Undone{api.Sanitize(text, maxReason), time.Now().UTC()}
		}
		r.Path = r.Path.observe(now.Settings, true)
		maps.Copy(r.Path.Confirmed, r.Path.onTrial(active)) // what cannot be undone is not tried again
		r.Path = r.Path.observe(now.Settings, true)
		return nil
	})
}

// changeSettings stores settings. If the site refuses them together, it stores those that it accepts.
func (m *Manager) changeSettings(ctx context.Context, scope string, settings Settings) error {
	if len(settings) == 0 {
		return nil
	}
	err := m.config.Paths.Change(ctx, hub(), scope, settings)
	if !isFinal(err) || len(settings) == 1 {
		return err
	}
	var refusals []error
	for _, key := range slices.Sorted(maps.Keys(settings)) {
		if err := m.config.Paths.Change(ctx, hub(), scope, Settings{key: settings[key]}); isFinal(err) {
			refusals = append(refusals, err)
		} else if err != nil {
			return err
		}
	}
	return errors.Join(refusals...)
}
