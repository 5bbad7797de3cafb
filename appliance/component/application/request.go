package application

import (
	"context"

	"roost/appliance/api"
	"roost/appliance/store"
)

// Rollback changes the entry of an application to the running version, if it has another one or none, and otherwise to
// the previous version. The entry gets the values and secrets of that version.
func (m *Manager) Rollback(
	ctx context.Context, by store.Actor, name string, request *api.ApplicationRollback,
) (*api.Application, error) {
	s, err := m.load(ctx)
	if err != nil {
		return nil, err
	}
	r, f := s.of(name)
	to := r.rollbackTarget(f.entry)
	switch {
	case f.entry == nil && r.installed() == nil:
		return nil, notFound(name)
	case to == nil:
		return nil, api.Conflict.Errorf("cannot roll %s back: no other version of it has run at this site", name)
	case request.Revision != 0 && request.Revision != to.Revision:
		return nil, api.Conflict.Errorf("cannot roll %s back: it has changed meanwhile; repeat the command", name)
	}
	if err := m.config.Configure(ctx, by, f.revision, name, to.Entry); err != nil {
		return nil, err
	}
	return m.Show(ctx, name)
}

// Retry installs the configured version of an application once more, whether it has failed or runs.
func (m *Manager) Retry(ctx context.Context, by store.Actor, name string) (*api.Application, error) {
	return m.change(ctx, by, "retry application", name, "", func(r record, f *facts) (record, error) {
		if f.entry == nil {
			return r, api.Conflict.Errorf("cannot retry %s: the configuration has no entry for it", name)
		}
		if r.runs(f.entry) {
			r.Dirty = r.Running
		}
		r.RestoreError = ""
		return r.unblocked(), nil
	})
}

// Restore replaces the claims of an application by snapshots, which discards all later writes.
func (m *Manager) Restore(
	ctx context.Context, by store.Actor, name string, request *api.ApplicationRestore,
) (*api.Application, error) {
	detail := "snapshots " + api.Sanitize(request.Snapshots, 64)
	return m.change(ctx, by, "restore application", name, detail, func(r record, f *facts) (record, error) {
		s := r.snapshot(request.Snapshots)
		switch {
		case s == nil || r.hasLostSnapshots(f):
			return r, api.NotFound.Errorf("cannot find the %s of %s; roost app show %[2]s lists them", detail, name)
		case !request.DiscardWrites:
			return r, api.Invalid.Errorf("cannot restore %s: confirm the loss of writes with discardWrites", name)
		case r.Running == nil:
			return r, api.Conflict.Errorf("cannot restore %s: the site has installed no version of it; create claims "+
				"from its VolumeSnapshots with kubectl", name)
		case !r.readsData(s.Package) && (f.entry == nil || f.entry.Package != s.Package):
			return r, api.Conflict.Errorf("cannot restore %s: the snapshots have the data of %s; run roost app "+
				"rollback first, even if that version then fails on the present data", name, s.Package)
		case !r.readsData(s.Package):
			r = r.unblocked()
		}
		r.Restore = &restore{ID: s.ID, Package: s.Package}
		r.RestoreError = ""
		return r, nil
	})
}

// change changes the record of an application that is at rest.
func (m *Manager) change(
	ctx context.Context, by store.Actor, action, name, detail string, change func(record, *facts) (record, error),
) (*api.Application, error) {
	_, err := m.config.Store.Update(ctx, func(tx *store.Tx) error {
		r, f := m.read(tx).of(name)
		have := entryOf(r.installed())
		switch {
		case f.entry == nil && have == nil:
			return notFound(name)
		case by.Role != "admin" && (f.entry != nil && f.entry.ClusterWide || have != nil && have.ClusterWide):
			return api.Denied.Errorf("cannot change %s with the role %s: it is clusterWide; ask an admin",
				name, by.Role)
		case r.isBusy():
			return api.Conflict.Errorf("cannot change %s during another change; see roost app show %[1]s", name)
		}
		next, err := change(*r, f)
		if err != nil {
			return err
		}
		put(tx, name, next)
		tx.Audit(by, action, alarmRoot+name, detail)
		return nil
	})
	if err != nil {
		return nil, err
	}
	return m.Show(ctx, name)
}
