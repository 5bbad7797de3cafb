package fleet

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"time"

	"roost/appliance/api"
	"roost/appliance/fleet/charter"
	"roost/appliance/spec"
)

// An order that changes applications passes three further steps: the site copies their packages, waits for its update
// window, and keeps the order on trial until they are ready. The site's manager of applications does the rest, as for
// any other change of the configuration.

// Effect is what an order does to the site's applications.
type Effect struct {
	// Applications has the names of those that must succeed: those that the order changes or removes, and those whose
	// package the last order did not have. A site that already has a broken package must not pass as a canary.
	Applications []string `json:"applications,omitempty"`
	// Confined is set if the order changes nothing else, and none of them is clusterWide. It cannot cut the uplink,
	// so an outage during its trial must not take a working version back.
	Confined bool `json:"confined,omitempty"`
	// Seconds is the sum of their timeouts.
	Seconds int `json:"seconds,omitempty"`

	packages []string // packages of the applications, as NAME@DIGEST
	removed  []string // names of the applications that the order removes
	disrupts bool     // an entry changes, so pods may restart
	registry bool     // the order changes the settings of the registry, which apply only after its packages are copied
}

// effectOf compares two configurations with their passwords. last has the packages of the last order, and next those of
// the present one, by application.
func effectOf(have, want *spec.SiteConfig, last, next map[string]string) (e Effect) {
	all := map[string]spec.Application{}
	maps.Copy(all, have.Applications)
	maps.Copy(all, want.Applications)
	clusterWide := false
	for _, name := range slices.Sorted(maps.Keys(all)) {
		was := have.Applications[name]
		is, remains := want.Applications[name]
		changed := !was.Equal(is)
		if !changed && (next[name] == "" || next[name] == last[name]) {
			continue
		}
		e.Applications = append(e.Applications, name)
		e.Seconds += int(new(all[name]).TimeLimit().Seconds())
		e.disrupts = e.disrupts || changed
		clusterWide = clusterWide || was.ClusterWide || is.ClusterWide
		if remains {
			e.packages = append(e.packages, is.Package)
		} else {
			e.removed = append(e.removed, name)
		}
	}
	e.registry = have.Kubernetes.UsesSiteRegistry() != want.Kubernetes.UsesSiteRegistry() ||
		have.Kubernetes != nil && want.Kubernetes != nil &&
			!reflect.DeepEqual(have.Kubernetes.SiteRegistry, want.Kubernetes.SiteRegistry)
	rest := *want
	rest.Applications = have.Applications
	rest.Revision = have.Revision
	e.Confined = len(e.Applications) > 0 && !clusterWide && reflect.DeepEqual(meaningOf(have), meaningOf(&rest))
	return e
}

// OrderedApplications returns the packages that the patch of an order names, by application, and the applications that
// it removes by name.
func OrderedApplications(config json.RawMessage) (packages map[string]string, removed []string) {
	var named struct {
		Applications map[string]*struct {
			Package string `json:"package"`
		} `json:"applications"`
	}
	_ = json.Unmarshal(config, &named) // the site refuses a malformed patch
	packages = map[string]string{}
	for _, name := range slices.Sorted(maps.Keys(named.Applications)) {
		if entry := named.Applications[name]; entry == nil {
			removed = append(removed, name)
		} else if entry.Package != "" {
			packages[name] = entry.Package
		}
	}
	return packages, removed
}

// effect returns the effect of a verified order that leads to want. It refuses to remove an application that the order
// does not name, because its signer has confirmed only those.
func (m *Manager) effect(ctx context.Context, r *Record, order *api.SiteOrder, want *spec.SiteConfig) (Effect, error) {
	next, confirmed := OrderedApplications(order.Config)
	if err := m.checkUnlisted(ctx, confirmed); err != nil {
		return Effect{}, err
	}
	have, err := m.config.Configs.Stored(ctx)
	if err != nil || len(have.Applications)+len(want.Applications) == 0 {
		return Effect{}, err
	}
	want, err = want.KeepPasswords(have)
	if err != nil {
		return Effect{}, api.Invalid.Wrap(err)
	}
	last, _ := OrderedApplications(charter.Content[api.SiteOrder](r.Documents.Order).Config)
	e := effectOf(have, want, last, next)
	for _, name := range e.removed {
		if !slices.Contains(confirmed, name) {
			return e, api.Invalid.Errorf("cannot accept order: it would remove the application %s without naming it; "+
				"write applications: {%[1]s: null}", name)
		}
	}
	return e, nil
}

// checkUnlisted refuses to remove an application that runs without an entry, because it would keep running.
func (m *Manager) checkUnlisted(ctx context.Context, removed []string) error {
	if len(removed) == 0 {
		return nil
	}
	list, err := m.config.Applications(ctx)
	if err != nil {
		return err
	}
	for _, a := range list.Items {
		if a.State == api.ApplicationUnlisted && slices.Contains(removed, a.Name) {
			return api.Invalid.Errorf("cannot accept order: the application %s runs without an entry that the order "+
				"could remove; return that with roost app rollback %[1]s, and apply the files again", a.Name)
		}
	}
	return nil
}

// windowOpens returns when a change that takes some time may begin. If no window is long enough, it begins in any.
func windowOpens(config *spec.SiteConfig, now time.Time, need time.Duration) time.Time {
	schedule, _ := config.UpdateSchedule() // the site has validated it
	if schedule == nil {
		return now
	}
	start, fits := schedule.Next(now, need)
	if !fits {
		start, _ = schedule.Next(now, 0)
	}
	return start
}

// verdict is the result of an order's applications so far. The zero value means success.
type verdict struct {
	pending bool
	reason  string                 // what the trial waits for, or why it has failed
	failed  []api.FleetApplication // the applications that have failed
}

// judge returns the verdict on the applications of an order on trial. It is pending while one of them is, so that a
// rollback interrupts no run of Helm. If overdue is set, those count as failed.
func judge(t *Task, list *api.Applications, overdue bool) (v verdict) {
	if list.Revision < t.Applied {
		return verdict{pending: !overdue, reason: "the site has not begun with the applications"}
	}
	for _, a := range list.Items {
		switch {
		case !slices.Contains(t.Applications, a.Name) || a.State == api.ApplicationReady:
		case a.State == api.ApplicationFailed || overdue:
			v.failed = append(v.failed, a.Reported())
		default:
			return verdict{pending: true, reason: describe(a.Reported())}
		}
	}
	if len(v.failed) > 0 {
		v.reason = describe(v.failed[0])
	}
	return v
}

func describe(a api.FleetApplication) string {
	text := fmt.Sprintf("application %s is %s", a.Name, a.State)
	if a.State == api.ApplicationFailed {
		text = fmt.Sprintf("application %s has failed", a.Name)
	}
	if a.Reason == "" {
		return text
	}
	return text + ": " + a.Reason
}

// reviewApplications continues the trial of an order's applications. It does not need the hub.
func (m *Manager) reviewApplications(ctx context.Context) error {
	r, err := m.load(ctx)
	if err != nil || !r.Configure.awaitsApplications() {
		return err
	}
	list, err := m.config.Applications(ctx)
	if err != nil {
		return err
	}
	t := *r.Configure
	// Hooks, the rollout and Helm's rollback may each take the timeout.
	v := judge(&t, list, m.trialAge() > m.config.Timing.Deadline+3*time.Duration(t.Seconds)*time.Second)
	t.Reason = api.Sanitize(v.reason, maxReason)
	switch {
	case v.pending && t.Reason == r.Configure.Reason:
		return nil
	case v.pending:
	case v.reason != "":
		t.Failures = v.failed
		t.Undoing = true
	case t.Confined:
		return m.confirmOrder(ctx, t)
	default:
		t.Ready = true
	}
	defer m.order.wake.notify()
	return m.change(ctx, hub(), "", func(r *Record) error { r.saveOrder(t); return nil })
}

// awaitsApplications reports whether the task is an order on trial whose applications have no result yet.
func (t *Task) awaitsApplications() bool {
	return t.onTrial() && len(t.Applications) > 0 && !t.Ready && !t.Undoing
}

// undoApplications rolls back an order whose applications have failed. That result is recorded first, because they are
// ready again afterwards.
func (m *Manager) undoApplications(ctx context.Context, t Task) error {
	if err := m.rollBackOrder(ctx, &t, t.Reason); err != nil {
		return err
	}
	return m.change(ctx, hub(), "roll back order of hub", func(r *Record) error { r.saveOrder(t); return nil })
}

// reportedApplications returns the applications for a report. It adds those whose first installation has failed with
// the last order, which may be nil: the site has no entry for them after the rollback.
func reportedApplications(list *api.Applications, last *Task) (out []api.FleetApplication) {
	for _, a := range list.Items {
		out = append(out, a.Reported())
	}
	for _, failure := range cmp.Or(last, &Task{}).Failures {
		listed := slices.ContainsFunc(out, func(a api.FleetApplication) bool { return a.Name == failure.Name })
		if !listed && failure.Running == nil {
			failure.State = api.ApplicationFailed
			out = append(out, failure)
		}
	}
	return out[:min(len(out), api.MaxReportApplications)]
}
