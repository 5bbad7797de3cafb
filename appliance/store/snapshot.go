package store

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"github.com/coreos/go-semver/semver"
	"go.etcd.io/etcd/client/pkg/v3/types"
	"go.etcd.io/etcd/etcdutl/v3/snapshot"
	"go.etcd.io/etcd/server/v3/etcdserver/api/membership"
	"go.uber.org/zap"

	"roost/images/durable"
)

// errNewer says that data have a form that only a later release reads.
var errNewer = errors.New("the data are of a later release")

// Snapshot writes a copy of the store, for [Restore]. Everything up to the revision that it returns is in it. engine is
// the version of the engine whose form it has.
func (s *Store) Snapshot(ctx context.Context, w io.Writer) (revision int64, engine string, err error) {
	if err := s.View(ctx, func(tx *Tx) error { revision = tx.Revision(); return nil }); err != nil {
		return 0, "", err
	}
	// The engine's own call writes the same, the database and its digest, but leaves as much garbage as it sends.
	data, digest := s.etcd.Server.Backend().Snapshot(), sha256.New()
	defer data.Close() // it only reads
	if _, err = data.WriteTo(io.MultiWriter(cancellable{ctx}, w, digest)); err == nil {
		_, err = w.Write(digest.Sum(nil))
	}
	if err != nil {
		return 0, "", fmt.Errorf("cannot copy store: %w", err)
	}
	return revision, s.form, nil
}

// cancellable is a writer that fails when its context has ended.
type cancellable struct{ ctx context.Context }

func (c cancellable) Write(b []byte) (int, error) { return len(b), c.ctx.Err() }

// Copy is what a store is restored from.
type Copy struct {
	File     string // what [Store.Snapshot] wrote
	Revision int64
	Engine   string
	Reached  int64 // highest revision that the site is known to have reached; 0: unknown
}

// Restore makes a store of a copy. Dir must hold none.
//
// Whoever watched the site's store before, Kubernetes among them, must not take an old revision for the newest: the
// restored one goes on far above all that came before, and calls them compacted, so that watchers list again. A
// thousand revisions for each second since 1970 are more than a site makes, so a second restoration is above the first,
// whichever copy it takes. Where the clock has fallen back, [Copy.Reached] ensures that.
func Restore(config Config, from Copy) (err error) {
	if err := readable(from.Engine); err != nil {
		return err
	}
	now := time.Now
	if config.Now != nil {
		now = config.Now
	}
	if config.Log == nil {
		config.Log = slog.New(slog.DiscardHandler)
	}
	defer func() {
		if trouble := recover(); trouble != nil {
			err = fmt.Errorf("cannot restore store: the copy is damaged: %v", trouble)
		}
	}()
	end := lastWords{end: func(message string) { panic(message) }}
	log := zap.New(newBridge(config.Log), zap.WithFatalHook(end), zap.WithPanicHook(end))
	engine := engineConfig(config)
	err = snapshot.NewV3(log).Restore(snapshot.RestoreConfig{
		SnapshotPath:        from.File,
		Name:                engine.Name,
		OutputDataDir:       engine.Dir,
		PeerURLs:            []string{engine.AdvertisePeerUrls[0].String()},
		InitialCluster:      engine.InitialCluster,
		InitialClusterToken: engine.InitialClusterToken,
		RevisionBump:        uint64(max(1e9+max(0, from.Reached-from.Revision), now().Unix()*1000-from.Revision)),
		MarkCompacted:       true,
	})
	if err != nil {
		return fmt.Errorf("cannot restore store: %w", err)
	}
	return found(config.Dir, engine.Name, engine.InitialCluster, engine.InitialClusterToken, from.Engine, now())
}

// found writes the record of a restored store, whose ids follow from its first member.
func found(dir, name, members, token, engine string, now time.Time) error {
	urls, err := types.NewURLsMap(members)
	if err != nil {
		return err
	}
	cluster, err := membership.NewClusterFromURLsMap(zap.NewNop(), token, urls)
	if err != nil {
		return err
	}
	l, err := lookInto(dir)
	if err != nil {
		return err
	}
	return l.write(record{
		Schema: 1, Cluster: cluster.ID().String(), Member: cluster.MemberByName(name).ID.String(),
		Founded: now.UTC().Truncate(time.Second), Engine: engine,
	})
}

// readable returns an error when this release cannot read data of an engine.
func readable(engine string) error {
	form, err := semver.NewVersion(engine)
	if err != nil {
		return fmt.Errorf("cannot restore store: engine %q is no version", engine)
	}
	own := semver.New(ownEngine)
	form.Patch, own.Patch = 0, 0
	if own.LessThan(*form) {
		return fmt.Errorf(
			"%w: they have the form of engine %s, and this release has %s; use that release or a later one",
			errNewer, engine, ownEngine,
		)
	}
	return nil
}

const (
	// Restored is the directory, below that of a store, of one that is to take its place.
	Restored = "restored"
	replaced = "replaced" // the data before, until the next time
	dataDir  = "etcd"
)

// Exchange puts a restored store in the place of the one in dir, and reports whether there was one. A crash in between
// is made good by the next call. The data before are kept aside.
func Exchange(dir string) (bool, error) {
	next := filepath.Join(dir, Restored)
	if _, err := os.Stat(next); errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err := exchange(dir, next); err != nil {
		return false, fmt.Errorf("cannot take over the restored store: %w", err)
	}
	return true, nil
}

// Forsake deletes the data that [Exchange] kept aside before a moment.
func Forsake(dir string, before time.Time) error {
	aside := filepath.Join(dir, replaced)
	info, err := os.Stat(aside)
	if now := time.Now(); err == nil && info.ModTime().After(now) { // the clock was ahead
		return os.Chtimes(aside, now, now)
	}
	if errors.Is(err, fs.ErrNotExist) || err == nil && !info.ModTime().Before(before) {
		return nil
	}
	if err == nil {
		err = os.RemoveAll(aside)
	}
	if err != nil {
		return fmt.Errorf("cannot delete a replaced store: %w", err)
	}
	return nil
}

func exchange(dir, next string) error {
	here, there := filepath.Join(dir, dataDir), filepath.Join(next, dataDir)
	if _, err := os.Stat(there); err == nil {
		if _, err := os.Stat(here); err == nil {
			aside := filepath.Join(dir, replaced)
			if err := os.RemoveAll(aside); err != nil {
				return err
			}
			if err := durable.Move(here, aside); err != nil {
				return err
			}
			now := time.Now()
			if err := os.Chtimes(aside, now, now); err != nil { // for Forsake
				return err
			}
		}
		if err := durable.Move(there, here); err != nil {
			return err
		}
	}
	err := durable.Move(filepath.Join(next, recordFile), filepath.Join(dir, recordFile))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return os.RemoveAll(next)
}
