package application

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"roost/appliance/api"
	"roost/appliance/api/catalogue"
	"roost/appliance/component/registry/pack"
	"roost/appliance/store"
	"roost/images"
)

// List returns the status of all applications.
func (m *Manager) List(ctx context.Context) (*api.Applications, error) {
	s, err := m.load(ctx)
	if err != nil {
		return nil, err
	}
	return m.list(s), nil
}

func (m *Manager) list(s *state) *api.Applications {
	out := &api.Applications{Items: []api.Application{}, Revision: s.site.Revision}
	for _, name := range s.names() {
		if r, f := s.of(name); next(r, f, "") != stepForget {
			out.Items = append(out.Items, statusOf(name, r, f, m.noteOf(name, r)))
		}
	}
	return out
}

// Show returns the status of an application.
func (m *Manager) Show(ctx context.Context, name string) (*api.Application, error) {
	list, err := m.List(ctx)
	if err != nil {
		return nil, err
	}
	i := slices.IndexFunc(list.Items, func(a api.Application) bool { return a.Name == name })
	if i < 0 {
		return nil, notFound(name)
	}
	return &list.Items[i], nil
}

func notFound(name string) error {
	return api.NotFound.Errorf("cannot find application %.80q; run roost app list", name)
}

// Packages returns the packages that the applications need: the configured, running and previous ones.
func (m *Manager) Packages(ctx context.Context) (digests []images.Digest, err error) {
	s, err := m.load(ctx)
	if err != nil {
		return nil, err
	}
	for _, name := range s.names() {
		r, f := s.of(name)
		versions := []*version{r.Running, r.Previous, r.Dirty}
		if f.entry != nil {
			versions = append(versions, &version{Entry: *f.entry})
		}
		if r.Attempt != nil {
			versions = append(versions, &r.Attempt.Version)
		}
		for _, v := range slices.DeleteFunc(versions, func(v *version) bool { return v == nil }) {
			if ref, err := pack.ParseRef(v.Entry.Package); err == nil {
				digests = append(digests, ref.Digest)
			}
		}
	}
	return digests, nil
}

// public returns a version without its values and secrets. v may be nil.
func (v *version) public() *api.ApplicationVersion {
	if v == nil {
		return nil
	}
	return &api.ApplicationVersion{
		Package: v.Entry.Package, Chart: v.Chart, AppVersion: v.AppVersion, Revision: v.Revision,
	}
}

func statusOf(name string, r *record, f *facts, n note) api.Application {
	a := api.Application{Name: name, Since: r.Since, Running: r.Running.public(), Previous: r.Previous.public()}
	known := []*version{r.installed(), r.Previous}
	if r.Attempt != nil {
		known = append(known, &r.Attempt.Version)
	}
	if x := r.Failure; x != nil {
		known = append(known, &x.Version)
		a.Failure = &api.ApplicationFailure{
			Version: *x.Version.public(), Time: x.Time, Reason: x.Reason, Events: x.Events,
		}
	}
	known = slices.DeleteFunc(known, func(v *version) bool { return v == nil })
	if len(known) > 0 {
		a.Namespace = known[0].Entry.NamespaceOf(name)
	}
	if f.entry != nil {
		a.Namespace = f.entry.NamespaceOf(name)
		a.Desired = &api.ApplicationVersion{Package: f.entry.Package}
		if i := slices.IndexFunc(known, func(v *version) bool { return v.Entry.Package == f.entry.Package }); i >= 0 {
			a.Desired = known[i].public()
		}
		a.Desired.Revision = f.revision
	}
	for _, s := range r.Snapshots {
		a.Snapshots = append(a.Snapshots, s.ApplicationSnapshots)
	}
	a.State, a.Reason = stateOf(name, r, f, n)
	a.Unready = n.unready
	a.RestoreError = r.RestoreError
	a.RollbackTarget = r.rollbackTarget(f.entry).public()
	return a
}

func stateOf(name string, r *record, f *facts, n note) (api.ApplicationState, string) {
	s := nextUnheld(r, f, "")
	if s == stepUnblock {
		s = nextUnheld(new(r.unblocked()), f, "")
	}
	waiting := cmp.Or(f.hold, n.waiting)
	switch {
	case s == stepCondemn || s == stepRemove:
		return api.ApplicationRemoving, waiting
	case s == stepRestore:
		return api.ApplicationRestoring, waiting
	case s == stepRevert && r.Attempt.Again:
		return api.ApplicationRollingBack, cmp.Or(waiting, "its installation was interrupted, and is tried once more")
	case s == stepRevert:
		return api.ApplicationRollingBack, cmp.Or(waiting, r.Failure.Reason)
	case s == stepBegin:
		return api.ApplicationWaiting, waiting
	case s != stepNone:
		return api.ApplicationInstalling, waiting
	case f.entry == nil:
		return api.ApplicationUnlisted, "its entry is gone, but its removal is not confirmed; roost app rollback " +
			name + " returns the entry"
	case r.RestoreError != "":
		return api.ApplicationFailed, "cannot return to the snapshots: " + r.RestoreError
	case r.isBlocked(f.entry):
		return api.ApplicationFailed, r.Failure.Reason
	case n.unready != "":
		return api.ApplicationUnready, n.unready
	}
	return api.ApplicationReady, ""
}

const (
	alarmSource = "application"
	alarmRoot   = "application/"
)

// reportAlarms reconciles the alarms of all applications, including those that are gone.
func (m *Manager) reportAlarms(ctx context.Context, s *state) error {
	byRoot := map[string][]api.Condition{}
	for _, a := range m.list(s).Items {
		byRoot[alarmRoot+a.Name] = conditionsOf(&a, s.quiet)
	}
	reconcile := func(tx *store.Tx) error {
		for _, a := range store.Alarms().Scan(tx) {
			if _, exists := byRoot[a.Root()]; !exists && strings.HasPrefix(a.Entity, alarmRoot) {
				byRoot[a.Root()] = nil
			}
		}
		for root, conditions := range byRoot {
			tx.Reconcile(alarmSource, root, conditions)
		}
		return nil
	}
	_, err := m.config.Store.Update(ctx, reconcile)
	return err
}

func conditionsOf(a *api.Application, quiet bool) (list []api.Condition) {
	add := func(kind, text string) *api.Condition {
		k, _ := catalogue.Get(kind)
		list = append(list, api.Condition{
			Kind: kind, Entity: alarmRoot + a.Name, Severity: api.Severity(k.Severity), Text: a.Name + " " + text,
			Next: "roost app show " + a.Name,
		})
		return &list[len(list)-1]
	}
	switch {
	case a.State == api.ApplicationFailed && a.Running == nil:
		add("application-failed", "does not run: "+a.Reason).Severity = api.Major
	case a.State == api.ApplicationFailed:
		add("application-failed", "stays at version "+a.Running.String()+": "+a.Reason)
	}
	switch {
	case quiet:
	case a.Unready != "":
		add("application-unready", "is not ready: "+a.Unready)
	case a.State == api.ApplicationUnlisted, a.IsChanging() && a.Reason != "":
		add("application-stalled", "is "+string(a.State)+": "+a.Reason)
	}
	return list
}
