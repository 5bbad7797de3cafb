//go:build linux

package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/store"
	"roost/images/durable"
)

// uploadLimit exceeds the maximum size of a store.
const uploadLimit = 5 << 30

// Upload receives a backup from an operator and checks it. The caller closes the file.
func (m *Manager) Upload(r io.Reader) (b *Backup, file *os.File, err error) {
	file, err = m.anonymousFile()
	if err != nil {
		return nil, nil, err
	}
	size, err := io.Copy(file, io.LimitReader(r, uploadLimit+1))
	switch {
	case err != nil:
		err = api.Invalid.Errorf("cannot use this backup: the upload is incomplete: %v", err)
	case size > uploadLimit:
		err = api.Invalid.Errorf("cannot use this backup: the file is larger than any backup")
	default:
		b, err = Open(file, size, m.config.Authority.Root())
		err = api.Invalid.Wrap(err)
	}
	if err != nil {
		return nil, nil, errors.Join(err, file.Close())
	}
	return b, file, nil
}

// anonymousFile creates a file that is deleted when it is closed. A slow writer does not block other backups.
func (m *Manager) anonymousFile() (*os.File, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	file, err := m.temporary()
	if err != nil {
		return nil, err
	}
	if err := os.Remove(file.Name()); err != nil {
		return nil, errors.Join(fmt.Errorf("cannot receive backup: %w", err), file.Close())
	}
	return file, nil
}

// Restore creates a store from a backup, next to the current one. The next start of the control plane swaps it in
// ([store.SwapRestored]). If key is empty, this controller decrypts the backup with its node key.
func (m *Manager) Restore(
	ctx context.Context, b *Backup, key string, by store.Actor, reason string,
) (*api.Restoration, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	defer os.RemoveAll(m.staging()) // on success, it has been moved
	restored, out, err := m.stage(ctx, b, key, by)
	if err != nil {
		return nil, err
	}
	out.Reason = reason
	err = m.adopt(ctx, restored, b, by, out)
	restored.Close()
	if err != nil {
		return nil, err
	}
	if err := durable.Move(m.staging(), filepath.Join(m.config.Dir, store.Restored)); err != nil {
		return nil, fmt.Errorf("cannot restore site: %w", err)
	}
	return out, nil
}

// Plan returns what [Manager.Restore] would change. It restores the backup into a temporary store.
func (m *Manager) Plan(ctx context.Context, b *Backup, key string, by store.Actor) (*api.Restoration, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	defer os.RemoveAll(m.staging())
	restored, out, err := m.stage(ctx, b, key, by)
	if err == nil {
		restored.Close()
	}
	return out, err
}

// unlock returns key or, if it is empty, the key of a backup that this controller can decrypt.
func (m *Manager) unlock(b *Backup, key string) (string, error) {
	if key != "" {
		return key, nil
	}
	if m.config.NodeKey == nil {
		return "", ErrLocked
	}
	return b.Unlock(m.config.NodeKey)
}

// staging is the directory of a restored store that is not complete yet.
func (m *Manager) staging() string { return filepath.Join(m.config.Dir, "restoring") }

// stage opens a backup as a store in the staging directory, and merges the current store into it. It has no effect on
// the site.
func (m *Manager) stage(
	ctx context.Context, b *Backup, key string, by store.Actor,
) (restored *store.Store, out *api.Restoration, err error) {
	key, err = m.unlock(b, key)
	if err != nil {
		return nil, nil, err
	}
	config := store.Config{
		Dir: m.staging(), Name: m.config.Name, Existing: true, Trial: m.config.Trial, Now: m.config.Now,
		Log: m.config.Log,
	}
	siteKey, err := b.siteKey(key)
	if err != nil {
		return nil, nil, err
	}
	if siteKey != nil {
		config.Unlock = func(map[string][]byte) ([]byte, error) { return siteKey, nil }
	}
	if err := m.unpack(ctx, config, b, key); err != nil {
		return nil, nil, err
	}
	restored, err = store.Open(ctx, config)
	if err != nil {
		return nil, nil, err
	}
	out = &api.Restoration{Time: m.config.Now().UTC(), From: b.Time, Revision: b.Revision, By: by.Name}
	err = restored.View(ctx, func(tx *store.Tx) error {
		if store.Sites().Get(tx, "site") == nil {
			return errors.New("cannot restore site: the backup contains no site record")
		}
		return nil
	})
	if err == nil && m.config.Merge != nil {
		out.Changes, err = m.config.Merge(ctx, restored, by)
	}
	if err != nil {
		restored.Close()
		return nil, nil, err
	}
	return restored, out, nil
}

func (m *Manager) unpack(ctx context.Context, config store.Config, b *Backup, key string) error {
	if err := errors.Join(os.RemoveAll(config.Dir), os.MkdirAll(config.Dir, 0o700)); err != nil {
		return fmt.Errorf("cannot restore site: %w", err)
	}
	path := filepath.Join(config.Dir, "snapshot")
	file, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return fmt.Errorf("cannot restore site: %w", err)
	}
	if err := errors.Join(b.Snapshot(file, key), file.Close()); err != nil {
		return err
	}
	from := store.Copy{File: path, Revision: b.Revision, Engine: b.Engine}
	if m.config.Store != nil {
		err := m.config.Store.View(ctx, func(tx *store.Tx) error { from.Reached = tx.Revision(); return nil })
		if err != nil {
			return err
		}
	}
	if err := from.Restore(config); err != nil {
		return err
	}
	return os.Remove(path)
}

// adopt makes a staged store the site's, and records the restore in it.
func (m *Manager) adopt(
	ctx context.Context, restored *store.Store, b *Backup, by store.Actor, r *api.Restoration,
) error {
	if err := restored.Supersede(ctx); err != nil {
		return err
	}
	err := m.config.Adopt(ctx, restored, b)
	if err == nil && m.config.Report != nil {
		r.Changes, err = m.config.Report(ctx, restored, r)
	}
	if err != nil {
		return err
	}
	record := *r
	record.Changes = slices.DeleteFunc(slices.Clone(r.Changes), func(c api.RestoreChange) bool {
		return len(c.Fields) > 0 // the changes of all hosts may exceed the size limit of a record
	})
	_, err = restored.Update(ctx, func(tx *store.Tx) error {
		restorations().PutAs(tx, last, &record)
		tx.Audit(by, "restore site", "site", strings.TrimSpace("to "+r.From.Format(time.RFC3339)+" "+r.Reason))
		return nil
	})
	return err
}

const siteActor = "manager/site"

// IsAutomatic reports whether the site performed a restore on its own.
func IsAutomatic(r *api.Restoration) bool { return r != nil && r.By == siteActor }

// Repair restores the newest usable backup on the controller.
func (m *Manager) Repair(ctx context.Context, reason string) (*api.Restoration, error) {
	copies, err := m.Copies()
	if err != nil {
		return nil, err
	}
	if len(copies) == 0 {
		return nil, fmt.Errorf("there is no backup in %s", m.dir)
	}
	m.readRevisions(copies)
	sortByContent(copies, m.config.Now())
	var failures []error
	for _, c := range copies {
		out, err := m.repairFrom(ctx, c.Path, reason)
		if err == nil || ctx.Err() != nil {
			return out, err
		}
		m.config.Log.Warn("cannot restore a backup", "file", c.Path, "error", err)
		failures = append(failures, fmt.Errorf("%s: %w", filepath.Base(c.Path), err))
	}
	return nil, errors.Join(failures...)
}

func (m *Manager) repairFrom(ctx context.Context, path, reason string) (*api.Restoration, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	b, err := openFile(Open, file, m.config.Authority.Root())
	if err != nil {
		return nil, err
	}
	b.Seed = filepath.Base(path) == FromSeed+suffix
	if b.Seed {
		reason = "this controller replaces one that was lost"
	}
	return m.Restore(ctx, b, "", store.Actor{Name: siteActor}, reason)
}
