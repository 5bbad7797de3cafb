package fleet

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/fleet/charter"
	"roost/appliance/spec"
	"roost/appliance/spec/patch"
)

// Configs is the site's configuration.
type Configs interface {
	// Show returns the present revision, without passwords.
	Show(context.Context) (*spec.SiteConfig, error)
	// Stored is Show with the passwords.
	Stored(context.Context) (*spec.SiteConfig, error)
	// Change validates a configuration and, unless dryRun is set, stores it and returns its revision.
	Change(ctx context.Context, by Actor, want *spec.SiteConfig, dryRun bool) (revision int64, err error)
	// Restore makes an earlier revision the present one, even with values that Change would refuse.
	Restore(ctx context.Context, by Actor, revision int64) error
}

const maxDrift = 50 // fields

// Patched returns a configuration with the patch of an order applied. It refuses unknown fields.
func Patched(have *spec.SiteConfig, config json.RawMessage) (*spec.SiteConfig, error) {
	want, err := have.Patched(config)
	if err != nil {
		return nil, api.Invalid.Errorf("cannot read the order's configuration: %v; the site's release may be too old",
			err)
	}
	want.Revision = have.Revision
	return want, nil
}

func objectOf(config *spec.SiteConfig) patch.Object {
	text, _ := json.Marshal(config) // plain structs always marshal
	out, _ := patch.Parse(text)
	for name, value := range out { // an empty section and a missing one are the same setting
		section, ok := value.(patch.Object)
		if ok && len(section) == 0 && (name == "updates" || name == "services" || name == "firewall") {
			delete(out, name)
		}
	}
	return out
}

// meaningOf is objectOf without the fields that an order may have and that the site may not have stored, since they
// have no effect on it.
func meaningOf(config *spec.SiteConfig) patch.Object {
	c := *config
	c.NetworkDefaults = ""
	c.Network = c.Network.WithoutIdleFields()
	c.Kubernetes = c.Kubernetes.WithSafeguards(spec.Kubernetes{}.Defaults()) // an old cluster stores its defaults
	return objectOf(&c)
}

// drift returns the fields that an order would change. The order may be nil.
func (m *Manager) drift(ctx context.Context, order *api.SignedDocument) ([]string, error) {
	if order == nil {
		return nil, nil
	}
	have, err := m.config.Configs.Show(ctx)
	if err != nil {
		return nil, err
	}
	want, err := Patched(have, charter.Readable(new(charter.Content[api.SiteOrder](order))))
	if err != nil {
		return nil, err
	}
	// Like a password, the redacted part of a URL cannot be compared.
	fields := patch.Fields(patch.Diff(meaningOf(have.Public()), meaningOf(want.Public())))
	return fields[:min(len(fields), maxDrift)], nil
}

// proposal is a verified order with the configuration that it leads to.
type proposal struct {
	order  *api.SiteOrder
	by     Actor
	before int64 // the present revision
	want   *spec.SiteConfig
}

// propose verifies an order. With checkDrift, it refuses one that would discard changes of the site.
func (m *Manager) propose(
	ctx context.Context, r *Record, signed *api.SignedDocument, checkDrift bool,
) (*proposal, error) {
	if !r.Allows(api.AllowConfigure) {
		return nil, api.Denied.Errorf("cannot accept order: the site's membership does not allow orders")
	}
	f, err := r.Open()
	if err != nil {
		return nil, err
	}
	order, signer, err := f.Order(signed, r.Admission(), r.Documents.Order.Version())
	if err != nil {
		return nil, err
	}
	if order.Version.Compare(r.Failed) <= 0 { // a stolen hub could otherwise cut the uplink again and again
		return nil, &api.Problem{
			Kind:   api.Conflict,
			Detail: "cannot accept order: it is older than the site's membership, or not newer than one that failed",
			Hint:   "roost fleet apply signs a new one",
		}
	}
	drift, _ := m.drift(ctx, r.Documents.Order) // an unreadable order owns nothing
	if checkDrift && len(drift) > 0 && !order.Overwrite {
		return nil, &api.Problem{
			Kind: api.Conflict, Detail: "cannot accept order: the site has changed " + strings.Join(drift, ", "),
			Hint: "roost fleet apply --overwrite discards that",
		}
	}
	have, err := m.config.Configs.Show(ctx)
	if err != nil {
		return nil, err
	}
	config, err := charter.Unseal(order, r.Sealing.Private)
	if err != nil {
		return nil, err
	}
	want, err := Patched(have, config)
	if err != nil {
		return nil, err
	}
	by := Actor{Name: "operator/" + api.FleetOperatorPrefix + signer.Name, Source: api.HubSource, Role: signer.Role}
	return &proposal{order: order, by: by, before: have.Revision, want: want}, nil
}

// validate checks an order that has not begun, and changes nothing.
func (m *Manager) validate(ctx context.Context, r *Record, signed *api.SignedDocument) (*proposal, Effect, error) {
	p, err := m.propose(ctx, r, signed, true)
	if err != nil {
		return nil, Effect{}, err
	}
	if _, err := m.config.Configs.Change(ctx, p.by, p.want, true); err != nil {
		return nil, Effect{}, err
	}
	effect, err := m.effect(ctx, r, p.order, p.want)
	return p, effect, err
}

// apply verifies and applies an order, and returns the revision after it.
func (m *Manager) apply(ctx context.Context, r *Record, signed *api.SignedDocument) (revision int64, err error) {
	p, err := m.propose(ctx, r, signed, false)
	if err != nil {
		return 0, err
	}
	return m.config.Configs.Change(ctx, p.by, p.want, false)
}

// isFinal reports whether an error would recur.
func isFinal(err error) bool {
	return api.Invalid.In(err) || api.Denied.In(err) || api.Conflict.In(err)
}

func (m *Manager) reconcileOrder(ctx context.Context) error {
	applicationErr := m.reviewApplications(ctx)
	trialErr := m.reviewTrial(ctx)
	r, err := m.load(ctx)
	switch {
	case err != nil:
		return err
	case r.Configure.onTrial() && r.Configure.Undoing:
		return m.undoApplications(ctx, *r.Configure)
	case applicationErr != nil || trialErr != nil || r.Configure.onTrial():
		return errors.Join(applicationErr, trialErr)
	case r.Configure.busy():
		return m.startOrder(ctx, r)
	}
	return m.prepare(ctx, &m.order, r.Configure, m.prepareOrder)
}

// stagedPolls is the number of polls for which an order with packages waits without being checked again. That check
// reads all their manifests, and the wait can last for a week.
const stagedPolls = 24

// stagedOrder is an order that waits for its wave or its window.
type stagedOrder struct {
	id       string // ID of its task
	mayBegin bool
	until    time.Time // time of the next check
}

func (s stagedOrder) covers(task *api.Task) bool {
	return task.ID == s.id && task.MayBegin == s.mayBegin && time.Now().Before(s.until)
}

// prepareOrder copies the packages of an order, and begins when the site and the hub are both ready.
func (m *Manager) prepareOrder(ctx context.Context, task *api.Task) error {
	if m.staged.covers(task) {
		return nil
	}
	r, err := m.load(ctx) // the documents that came with the task
	if err != nil {
		return err
	}
	p, effect, err := m.validate(ctx, r, task.Order)
	if isFinal(err) {
		return refusalError{err}
	} else if err != nil {
		return err
	}
	copied, err := m.stagePackages(ctx, r, task, effect.packages)
	if api.Conflict.In(err) && effect.registry {
		return refusalError{fmt.Errorf("cannot accept order: its settings of Kubernetes apply only after its packages "+
			"are copied, so change them with an earlier order: %w", err)}
	}
	if err != nil || copied { // the site, the wave and the time may have changed during a download
		return err
	}
	status := api.TaskStatus{ID: task.ID, State: api.TaskStaged}
	now := time.Now()
	opens := now
	if task.MayBegin && effect.disrupts && !p.order.Now {
		opens = windowOpens(p.want, now, time.Duration(effect.Seconds)*time.Second)
	}
	pause := stagedPolls * m.config.Timing.Poll
	if opens.After(now) {
		status.Reason = windowReason(opens)
		status.Window = true
		pause = min(pause, opens.Sub(now))
	}
	m.setStatus(&m.order, status)
	if !task.MayBegin || status.Window {
		if len(effect.packages) > 0 {
			m.staged = stagedOrder{task.ID, task.MayBegin, now.Add(pause)}
		}
		return nil
	}
	return m.begin(ctx, &m.order, task.ID, "begin order of hub", func(r *Record, status api.TaskStatus) {
		r.Configure = &Task{
			TaskStatus: status, Order: task.Order, Before: p.before, Confirmed: r.Path.replaced(), Effect: effect,
		}
	})
}

// onTrial reports whether an order is applied, and not yet confirmed.
func (t *Task) onTrial() bool { return t.busy() && t.Applied != 0 }

// needsLink reports whether an order is on trial until the site has reached the hub with it.
func (t *Task) needsLink() bool { return t.onTrial() && !t.Confined && !t.Undoing }

// startOrder applies an order that has begun, which puts it on trial.
func (m *Manager) startOrder(ctx context.Context, r *Record) (err error) {
	t := *r.Configure
	t.Applied, err = m.apply(ctx, r, t.Order)
	switch {
	case isFinal(err):
		t.State = api.TaskFailed
		t.Reason = err.Error()
	case err != nil:
		return err
	case t.Applied == t.Before && len(t.Applications) == 0: // nothing has changed
		t.State = api.TaskDone
	}
	m.restartTrial()
	defer m.order.wake.notify()
	return m.change(ctx, hub(), "", func(r *Record) error { r.saveOrder(t); return nil })
}

// saveOrder records the progress of an order.
func (r *Record) saveOrder(t Task) {
	t.Reason = api.Sanitize(t.Reason, maxReason)
	if t.State == api.TaskDone {
		r.Documents.Order = t.Order
		r.BackupDue++
	}
	if t.State == api.TaskFailed && t.Applied != 0 {
		r.Failed = t.Order.Version()
	}
	if t.State != api.TaskUpdating {
		t.Order = nil
		t.Confirmed = nil
	}
	r.Configure = &t
}

// confirmOrder ends the trial of an order that has passed it. That proves nothing if an operator, or a rollback that
// was interrupted, has taken the order back meanwhile.
func (m *Manager) confirmOrder(ctx context.Context, t Task) error {
	have, err := m.config.Configs.Show(ctx)
	var drift []string
	if err == nil && have.Revision != t.Applied {
		drift, err = m.drift(ctx, t.Order)
	}
	if err != nil {
		return err
	}
	t.State = api.TaskDone
	if len(drift) > 0 {
		t.State = api.TaskFailed
		t.Reason = "the site has changed " + strings.Join(drift, ", ") + " during the trial"
	}
	return m.change(ctx, hub(), "", func(r *Record) error { r.saveOrder(t); return nil })
}

// rollBackOrder restores the configuration from before an order, unless an operator has changed it since.
func (m *Manager) rollBackOrder(ctx context.Context, t *Task, reason string) error {
	have, err := m.config.Configs.Show(ctx)
	if err != nil {
		return err
	}
	// Uplink stays unset: after an outage, it would make the hub repeat an order that the site now refuses.
	t.State = api.TaskFailed
	t.Reason = reason
	if t.Applied == t.Before {
		return nil
	}
	if have.Revision != t.Applied {
		if t.Undoing && !m.isTakenBack(ctx, t) {
			t.Reason = "the order was not rolled back, because the site has changed its configuration since; " + reason
		}
		return nil
	}
	if err = m.config.Configs.Restore(ctx, hub(), t.Before); isFinal(err) || api.NotFound.In(err) {
		t.Reason = fmt.Sprintf("%s, and cannot roll it back: %v", t.Reason, err)
		return nil
	}
	return err
}

// isTakenBack reports whether the site no longer has the applications of an order, as after an interrupted rollback.
func (m *Manager) isTakenBack(ctx context.Context, t *Task) bool {
	drift, _ := m.drift(ctx, t.Order) // it only selects a message
	return slices.ContainsFunc(drift, func(field string) bool { return strings.HasPrefix(field, "applications.") })
}

// ApplyOrder accepts documents that a person delivers, and applies the order among them like an
// operator's change: at once, and without a trial.
func (m *Manager) ApplyOrder(ctx context.Context, by Actor, d *api.FleetDocuments) (*api.FleetMembership, error) {
	m.working.Lock()
	defer m.working.Unlock()
	var r *Record
	err := m.change(ctx, by, "accept documents of fleet", func(stored *Record) error {
		r = stored
		if r.Update.busy() || r.Configure.busy() {
			return api.Conflict.Errorf("cannot accept order: a task of the hub is in progress")
		}
		return r.accept(m.config.Site, d.NewerThan(d.Versions(), r.Documents.Versions()))
	})
	var effect Effect
	if err == nil {
		_, effect, err = m.validate(ctx, r, d.Order)
	}
	if err == nil {
		err = m.requirePackages(ctx, effect.packages)
	}
	if err == nil {
		_, err = m.apply(ctx, r, d.Order)
	}
	if err == nil {
		err = m.change(ctx, by, "apply order", func(r *Record) error { r.Documents.Order = d.Order; return nil })
	}
	if err != nil {
		return nil, err
	}
	return m.Membership(ctx)
}
