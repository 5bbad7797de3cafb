package backup

import (
	"context"
	"crypto"
	"crypto/ecdsa"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/store"
	"roost/appliance/trust"
	"roost/images/durable"
)

const (
	every  = time.Hour
	hourly = 24 // newest backups to keep, those before risky operations included
	daily  = 7  // days before these, of which the last backup is kept
	scarce = 3  // backups to keep while the disk is short of space

	replacedLife = 7 * 24 * time.Hour // of a store that a restored one replaced

	suffix  = ".backup"
	stamp   = "20060102T150405.000Z"
	partial = ".partial"
)

// Config configures a [Manager]. All but Store, Target, Full, Now and Log are required.
type Config struct {
	Dir       string // of the site's store; backups are in its subdirectory backup
	Name      string // of the store's member
	Authority *trust.Authority
	Own       *ecdsa.PrivateKey // node key of this controller, which decrypts its backups; nil: none
	Store     *store.Store      // nil when it cannot be opened: backups can only be restored
	Trial     bool              // this release is on trial: the previous one must be able to open the store again
	// Adopt makes a restored store that of this controller, before it is used
	Adopt func(ctx context.Context, restored *store.Store, from *Manifest) error
	// Merge carries what a restore must not undo from Store into a restored store, before Adopt, and returns what the
	// restore changes. It has no other effect, because a dry run calls it, too. May be nil.
	Merge func(ctx context.Context, restored *store.Store, by store.Actor) ([]api.RestoreChange, error)
	// Report is called after Adopt where there is no Store, and returns who has access again. May be nil.
	Report func(ctx context.Context, restored *store.Store, r *api.Restoration) ([]api.RestoreChange, error)
	// Target returns where backups are sent; nil: nowhere
	Target func(tx *store.Tx) *spec.BackupTarget
	Full   func() error // why the disk is short of space; nil: it never is
	Now    func() time.Time
	Log    *slog.Logger
}

// Manager makes backups of a site on its controller, and restores them.
type Manager struct {
	config Config
	dir    string

	mu        sync.Mutex // one backup or restore at a time; guards the next two fields
	trouble   error      // why the last backup failed
	unreached error      // why the last backup was not sent

	resend time.Time // Send does nothing before
}

// New makes a manager.
func New(config Config) *Manager {
	if config.Now == nil {
		config.Now = time.Now
	}
	if config.Target == nil {
		config.Target = func(*store.Tx) *spec.BackupTarget { return nil }
	}
	if config.Full == nil {
		config.Full = func() error { return nil }
	}
	if config.Log == nil {
		config.Log = slog.New(slog.DiscardHandler)
	}
	return &Manager{config: config, dir: filepath.Join(config.Dir, "backup")}
}

// FromSeed names the backup that a seed gives to a controller which replaces a lost one.
const FromSeed = "seed"

// PathOf returns the path of the named backup of the store in dir.
func PathOf(dir, name string) string { return filepath.Join(dir, "backup", name+suffix) }

// Copy is a backup in a directory.
type Copy struct {
	Path string
	Time time.Time
}

// Copies lists the backups on the controller, newest first.
func (m *Manager) Copies() ([]Copy, error) { return list(m.dir, "") }

// list lists the backups in a directory whose names begin with prefix, newest first.
func list(dir, prefix string) (out []Copy, err error) {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("cannot list backups: %w", err)
	}
	for _, e := range entries {
		name, ok := strings.CutSuffix(e.Name(), suffix)
		if ok && strings.HasPrefix(name, prefix) && e.Type().IsRegular() {
			at, err := time.Parse(stamp, strings.TrimPrefix(name, prefix))
			if err != nil { // an operator put it there
				info, err := e.Info()
				if err != nil {
					continue // it is gone
				}
				at = info.ModTime().UTC()
			}
			out = append(out, Copy{filepath.Join(dir, e.Name()), at})
		}
	}
	slices.SortFunc(out, func(a, b Copy) int { return b.Time.Compare(a.Time) })
	return out, nil
}

// Ensure makes a backup every hour and deletes old ones: it keeps the newest 24, and one a day for the 7 days before.
// While the disk is short of space it makes none and keeps 3.
func (m *Manager) Ensure(ctx context.Context) error {
	if err := store.Forsake(m.config.Dir, m.config.Now().Add(-replacedLife)); err != nil {
		return err
	}
	full := m.config.Full()
	if full == nil && !m.within(every) {
		if err := m.Keep(ctx, "hourly"); err != nil {
			return err
		}
	}
	copies, err := m.Copies()
	if err != nil {
		return err
	}
	old := surplus(copies)
	if full != nil {
		old = copies[min(scarce, len(copies)):]
	}
	for _, c := range old {
		if err := os.Remove(c.Path); err != nil {
			return fmt.Errorf("cannot remove old backup: %w", err)
		}
	}
	return nil
}

// within reports whether there is a backup younger than age. One from the future was dated by a wrong clock.
func (m *Manager) within(age time.Duration) bool {
	copies, err := m.Copies()
	now := m.config.Now()
	return err == nil && slices.ContainsFunc(copies, func(c Copy) bool {
		return !c.Time.After(now) && now.Sub(c.Time) < age
	})
}

// Safeguard makes a backup before a risky operation. If that fails, one of the last hour is enough.
func (m *Manager) Safeguard(ctx context.Context, reason string) error {
	if m.within(time.Minute) {
		return nil
	}
	err := m.Keep(ctx, reason)
	if err != nil && m.within(every) {
		m.config.Log.Warn("cannot make a backup; using the last one", "error", err)
		return nil
	}
	return err
}

// surplus returns the backups to delete from a list, newest first.
func surplus(copies []Copy) (out []Copy) {
	days := map[string]bool{}
	for _, c := range copies[min(hourly, len(copies)):] {
		day := c.Time.Format(time.DateOnly)
		if days[day] || len(days) >= daily {
			out = append(out, c)
		}
		days[day] = true
	}
	return out
}

// Keep makes a backup on the controller. The reason is in its manifest.
func (m *Manager) Keep(ctx context.Context, reason string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	file, err := m.write(ctx, reason)
	if err == nil {
		path := file.Name()
		err = file.Close()
		if err == nil {
			name := m.config.Now().UTC().Format(stamp) + suffix
			err = durable.Move(path, filepath.Join(m.dir, name))
		}
	}
	m.trouble = err
	return err
}

// Fetch makes a backup for a caller, and does not keep it: the file is deleted when it is closed.
func (m *Manager) Fetch(ctx context.Context, reason string) (*os.File, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	file, err := m.write(ctx, reason)
	if err != nil {
		return nil, err
	}
	if err := os.Remove(file.Name()); err != nil {
		return nil, errors.Join(fmt.Errorf("cannot make backup: %w", err), file.Close())
	}
	return file, nil
}

// write writes a backup to a temporary file and returns that, at offset 0.
func (m *Manager) write(ctx context.Context, reason string) (file *os.File, err error) {
	if file, err = m.temporary(); err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, file.Close(), os.Remove(file.Name()))
		}
	}()
	manifest := &Manifest{Time: m.config.Now().UTC(), Reason: reason}
	err = m.config.Store.View(ctx, func(tx *store.Tx) error {
		site := store.Sites().Get(tx, "site")
		if site == nil {
			return errors.New("cannot make backup: the site has no record yet")
		}
		manifest.Site, manifest.Controllers = site.Name, site.Controllers
		if h := store.Hosts().Get(tx, m.config.Authority.Host()); h != nil {
			manifest.Host = h.Name
		}
		return nil
	})
	if err != nil {
		return file, err
	}
	var receivers []crypto.PublicKey
	if m.config.Own != nil {
		receivers = append(receivers, m.config.Own.Public())
	}
	err = Write(file, manifest, m.config.Authority, receivers, func(w io.Writer, manifest *Manifest) (err error) {
		if manifest.Revision, manifest.Engine, err = m.config.Store.Snapshot(ctx, w); err != nil {
			return err
		}
		manifest.SiteKey, err = m.config.Store.SiteKey(ctx)
		return err
	})
	if err != nil {
		return file, err
	}
	_, err = file.Seek(0, io.SeekStart)
	return file, err
}

// temporary creates a file beside the backups, and deletes those that a crash left.
func (m *Manager) temporary() (*os.File, error) {
	if err := os.MkdirAll(m.dir, 0o700); err != nil {
		return nil, fmt.Errorf("cannot make backup: %w", err)
	}
	left, err := filepath.Glob(filepath.Join(m.dir, "*"+partial))
	if err != nil {
		return nil, err
	}
	for _, path := range left {
		if err := os.Remove(path); err != nil {
			return nil, fmt.Errorf("cannot make backup: %w", err)
		}
	}
	file, err := os.CreateTemp(m.dir, "*"+partial)
	if err != nil {
		return nil, fmt.Errorf("cannot make backup: %w", err)
	}
	return file, nil
}

// outside holds the newest backups that left the controller, restorations the last restore.
func outside() store.Table[api.OutsideBackup] { return store.PerHost[api.OutsideBackup]("backup") }
func restorations() store.Table[api.Restoration] {
	return store.PerHost[api.Restoration]("restoration")
}

// IDs of these records.
const (
	fetched = "fetched"
	sent    = "sent"
	last    = "last"
)

// Fetched records that a caller received a backup.
func (m *Manager) Fetched(ctx context.Context, by store.Actor, at time.Time) error {
	_, err := m.config.Store.Update(ctx, func(tx *store.Tx) error {
		outside().PutAs(tx, fetched, &api.OutsideBackup{Time: at, Where: by.Name})
		tx.Audit(by, "back up site", "site", "")
		return nil
	})
	return err
}

// Restored returns the last restore of the site; nil when there was none.
func (m *Manager) Restored(ctx context.Context) (r *api.Restoration, err error) {
	err = m.config.Store.View(ctx, func(tx *store.Tx) error { r = restorations().Get(tx, last); return nil })
	return r, err
}

// Status returns which backups exist, and when the site was restored.
func (m *Manager) Status(ctx context.Context) (*api.SiteStatus, error) {
	out := &api.SiteStatus{Site: m.config.Authority.Site()}
	copies, err := m.Copies()
	if err != nil {
		return nil, err
	}
	if out.Backup.Kept = len(copies); len(copies) > 0 {
		out.Backup.Newest = copies[0].Time
	}
	m.mu.Lock()
	if m.trouble != nil {
		out.Backup.Trouble = m.trouble.Error()
	}
	if m.unreached != nil {
		out.Backup.TargetTrouble = m.unreached.Error()
	}
	m.mu.Unlock()
	err = m.config.Store.View(ctx, func(tx *store.Tx) error {
		if target := m.config.Target(tx); target != nil {
			out.Backup.Target = target.String()
		}
		out.Backup.Outside, out.Restored = outside().Get(tx, fetched), restorations().Get(tx, last)
		by := outside().Get(tx, sent)
		if by != nil && (out.Backup.Outside == nil || by.Time.After(out.Backup.Outside.Time)) {
			out.Backup.Outside = by
		}
		return nil
	})
	return out, err
}
