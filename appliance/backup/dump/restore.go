package dump

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"roost/appliance/api"
	"roost/appliance/store"
)

const stagedPrefix = "restore-" // followed by the ID of the restore

// check returns why a dump cannot be restored now.
func (m *Manager) check(tx *store.Tx, from api.CloudDump) error {
	host, err := m.owner(tx)
	if err != nil {
		return api.Conflict.Errorf("cannot restore OpenStack: %v", err)
	}
	if u := store.Updates().Last(tx); u != nil && u.State != api.Done || m.config.Store.Held() {
		return api.Conflict.Errorf("cannot restore OpenStack: an update is in progress; see roost update status")
	}
	series := store.Placement(tx).Databases.Series
	if h := store.Hosts().Peek(tx, host.Host); h != nil {
		series = cmp.Or(series, h.Series(api.OpenStack))
	}
	if series != from.Series {
		return api.Conflict.Errorf("cannot restore OpenStack: the backup is of series %s, the site of %s; "+
			"use a backup of the site's series", from.Series, cmp.Or(series, "unknown"))
	}
	return nil
}

// Plan returns what [Manager.Restore] would change. It waits up to two minutes for a dump of the current databases.
func (m *Manager) Plan(ctx context.Context, from api.CloudDump, dump io.Reader) (*api.CloudRestoration, error) {
	if err := m.config.Store.View(ctx, func(tx *store.Tx) error { return m.check(tx, from) }); err != nil {
		return nil, err
	}
	then, err := Read(dump)
	if err != nil {
		return nil, api.Invalid.Wrap(err)
	}
	now, err := m.current(ctx)
	if err != nil { // a broken control plane is a reason to restore
		return &api.CloudRestoration{From: from, ListError: err.Error()}, nil
	}
	return &api.CloudRestoration{From: from, Changes: Diff(then.Contents, now.Contents)}, nil
}

// Restore backs up the site, stages a dump and orders its restore. The placement later has the result.
func (m *Manager) Restore(
	ctx context.Context, by store.Actor, from api.CloudDump, dump io.Reader,
) (*api.CloudRestoration, error) {
	if !m.restoring.TryLock() {
		return nil, api.Conflict.Errorf("cannot restore OpenStack: another restore is starting; see roost site status")
	}
	defer m.restoring.Unlock()
	if err := m.config.Store.View(ctx, func(tx *store.Tx) error { return m.check(tx, from) }); err != nil {
		return nil, err
	}
	if err := m.config.Backup(ctx); err != nil {
		return nil, api.Conflict.Errorf("cannot restore OpenStack: cannot back up the site first: %v", err)
	}
	id := rand.Text()
	if err := save(filepath.Join(m.config.Dir, stagedPrefix+id), dump, from.Time); err != nil {
		return nil, api.Conflict.Wrap(err)
	}
	_, err := m.config.Store.Update(ctx, func(tx *store.Tx) error {
		if err := m.check(tx, from); err != nil {
			return err
		}
		m.config.Order(tx, api.CloudRestore{ID: id, From: api.FromDump})
		tx.Audit(by, "restore openstack", "component/openstack", "to "+from.Time.Format(time.RFC3339))
		return nil
	})
	if err != nil {
		return nil, err
	}
	return &api.CloudRestoration{ID: id, From: from}, nil
}

// Seed stages a dump for the restore with an ID, in the directory of a manager that does not run yet. It also becomes
// the latest dump, so that backups contain it until the restore has ended.
func Seed(dir, id string, at time.Time, dump io.Reader) error {
	staged := filepath.Join(dir, stagedPrefix+id)
	latest := filepath.Join(dir, latestName)
	if err := save(staged, dump, at); err != nil {
		return err
	}
	if err := os.Link(staged, latest); err != nil && !errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("cannot store dump: %w", err)
	}
	return nil
}

// Staged opens the dump of a pending restore for the host that has the control plane. An error of the kind [api.Gone]
// is final.
func (m *Manager) Staged(ctx context.Context, host, id string) (*os.File, error) {
	err := m.config.Store.View(ctx, func(tx *store.Tx) error {
		p := store.Placement(tx)
		if r := p.Databases.Restore; !r.Pending() || r.ID != id || r.From != api.FromDump || !p.OpenStack.Has(host) {
			return api.Denied.Errorf("cannot download dump: this host has no such pending restore")
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	file, err := os.Open(filepath.Join(m.config.Dir, stagedPrefix+id))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, api.Gone.Errorf("cannot download dump: the active controller does not have it, as after a " +
			"failover; run roost openstack restore FILE")
	}
	return file, err
}

// prune deletes the staged dumps of restores that have ended. The next call retries after a failure.
func (m *Manager) prune(ctx context.Context) {
	if !m.restoring.TryLock() {
		return
	}
	defer m.restoring.Unlock()
	var r api.CloudRestore
	err := m.config.Store.View(ctx, func(tx *store.Tx) error { r = store.Placement(tx).Databases.Restore; return nil })
	if err != nil {
		return
	}
	staged, _ := filepath.Glob(filepath.Join(m.config.Dir, stagedPrefix+"*")) // the pattern is valid
	for _, path := range staged {
		if !r.Pending() || filepath.Base(path) != stagedPrefix+r.ID {
			os.Remove(path)
		}
	}
}
