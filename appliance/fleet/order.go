package fleet

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"

	"roost/appliance/api"
	"roost/appliance/fleet/charter"
	"roost/appliance/spec"
	"roost/appliance/spec/patch"
)

// Configs is the site's configuration.
type Configs interface {
	// Show returns the present revision, without passwords.
	Show(context.Context) (*spec.SiteConfig, error)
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

// apply verifies an order and applies it, or with dryRun only validates it. It returns the revisions before and after.
func (m *Manager) apply(
	ctx context.Context, r *Record, signed *api.SignedDocument, dryRun bool,
) (before, after int64, err error) {
	if !r.Allows(api.AllowConfigure) {
		return 0, 0, api.Denied.Errorf("cannot accept order: the site's membership does not allow orders")
	}
	f, err := r.Open()
	if err != nil {
		return 0, 0, err
	}
	order, signer, err := f.Order(signed, r.Admission(), r.Documents.Order.Version())
	if err != nil {
		return 0, 0, err
	}
	if order.Version.Compare(r.Failed) <= 0 { // a stolen hub could otherwise cut the uplink again and again
		return 0, 0, &api.Problem{
			Kind:   api.Conflict,
			Detail: "cannot accept order: it is older than the site's membership, or not newer than one that failed",
			Hint:   "roost fleet apply signs a new one",
		}
	}
	drift, _ := m.drift(ctx, r.Documents.Order) // an unreadable order owns nothing
	if dryRun && len(drift) > 0 && !order.Overwrite {
		return 0, 0, &api.Problem{
			Kind: api.Conflict, Detail: "cannot accept order: the site has changed " + strings.Join(drift, ", "),
			Hint: "roost fleet apply --overwrite discards that",
		}
	}
	have, err := m.config.Configs.Show(ctx)
	if err != nil {
		return 0, 0, err
	}
	config, err := charter.Unseal(order, r.Sealing.Private)
	if err != nil {
		return 0, 0, err
	}
	want, err := Patched(have, config)
	if err != nil {
		return 0, 0, err
	}
	by := Actor{Name: "operator/" + api.FleetOperatorPrefix + signer.Name, Source: api.HubSource, Role: signer.Role}
	after, err = m.config.Configs.Change(ctx, by, want, dryRun)
	return have.Revision, after, err
}

// isFinal reports whether an error would recur.
func isFinal(err error) bool {
	return api.Invalid.In(err) || api.Denied.In(err) || api.Conflict.In(err)
}

func (m *Manager) reconcileOrder(ctx context.Context) error {
	if err := m.reviewTrial(ctx); err != nil {
		return err
	}
	r, err := m.load(ctx)
	switch {
	case err != nil || r.Configure.onTrial():
		return err
	case r.Configure.busy():
		return m.startOrder(ctx, r)
	}
	return m.prepare(ctx, &m.order, r.Configure, func(ctx context.Context, task *api.Task) error {
		r, err := m.load(ctx) // the documents that came with the task
		if err != nil {
			return err
		}
		before, _, err := m.apply(ctx, r, task.Order, true)
		if isFinal(err) {
			return refusalError{err}
		} else if err != nil {
			return err
		}
		m.setProgress(&m.order, task, api.TaskStaged, "")
		if !task.MayBegin {
			return nil
		}
		return m.begin(ctx, &m.order, task.ID, "begin order of hub", func(r *Record, status api.TaskStatus) {
			r.Configure = &Task{TaskStatus: status, Order: task.Order, Before: before, Confirmed: r.Path.replaced()}
		})
	})
}

// onTrial reports whether an order is applied, and not yet confirmed.
func (t *Task) onTrial() bool { return t.busy() && t.Applied != 0 }

// startOrder applies an order that has begun, which puts it on trial.
func (m *Manager) startOrder(ctx context.Context, r *Record) (err error) {
	t := *r.Configure
	_, t.Applied, err = m.apply(ctx, r, t.Order, false)
	switch {
	case isFinal(err):
		t.State = api.TaskFailed
		t.Reason = err.Error()
	case err != nil:
		return err
	case t.Applied == t.Before: // nothing has changed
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

// confirmOrder ends the trial of an order after a connection to the hub. That proves nothing if an operator, or a
// rollback that was interrupted, has taken the order back meanwhile.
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
func (m *Manager) rollBackOrder(ctx context.Context, t *Task) error {
	have, err := m.config.Configs.Show(ctx)
	if err != nil {
		return err
	}
	// Uplink stays unset: after an outage, it would make the hub repeat an order that the site now refuses.
	t.State = api.TaskFailed
	t.Reason = "the site could not reach the hub with the new configuration"
	if have.Revision != t.Applied {
		return nil
	}
	if err = m.config.Configs.Restore(ctx, hub(), t.Before); isFinal(err) || api.NotFound.In(err) {
		t.Reason = fmt.Sprintf("%s, and cannot roll it back: %v", t.Reason, err)
		return nil
	}
	return err
}

// ApplyOrder accepts documents that a person delivers, and applies the order among them like an
// operator's change.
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
	for _, dryRun := range []bool{true, false} {
		if err == nil {
			_, _, err = m.apply(ctx, r, d.Order, dryRun)
		}
	}
	if err == nil {
		err = m.change(ctx, by, "apply order", func(r *Record) error { r.Documents.Order = d.Order; return nil })
	}
	if err != nil {
		return nil, err
	}
	return m.Membership(ctx)
}
