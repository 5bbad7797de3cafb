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

// errNewer means that the data is in a format that only a later release can read.
var errNewer = errors.New("the data are of a later release")

// Snapshot writes a copy of the store for [Copy.Restore]. It contains everything up to the returned revision. engine
// is the etcd version of its storage format.
func (s *Store) Snapshot(ctx context.Context, w io.Writer) (revision int64, engine string, err error) {
	if err := s.View(ctx, func(tx *Tx) error { revision = tx.Revision(); return nil }); err != nil {
		return 0, "", err
	}
	// etcd's snapshot call writes the same database and digest, but allocates as much garbage as it sends.
	data := s.etcd.Server.Backend().Snapshot()
	digest := sha256.New()
	defer data.Close() // read-only
	if _, err = data.WriteTo(io.MultiWriter(cancellable{ctx}, w, digest)); err == nil {
		_, err = w.Write(digest.Sum(nil))
	}
	if err != nil {
		return 0, "", fmt.Errorf("cannot copy store: %w", err)
	}
	return revision, s.format, nil
}

// cancellable is a writer that fails when its context has ended.
type cancellable struct{ ctx context.Context }

func (c cancellable) Write(b []byte) (int, error) { return len(b), c.ctx.Err() }

// Copy is a snapshot from which a store is restored.
type Copy struct {
	File     string // output of [Store.Snapshot]
	Revision int64
	Engine   string
	Reached  int64 // highest revision that the site is known to have reached; 0: unknown
}

// Restore creates a store from a snapshot. Dir must not contain a store.
//
// Watchers of the old store, such as Kubernetes, must not mistake an old revision for the newest. The restored store
// therefore continues far above all earlier revisions and marks them as compacted, so that watchers list again. The
// new revision is a thousand for each second since 1970. That is more than a site writes, so a second restore is above
// the first, whichever snapshot it uses. If the clock was set back, [Copy.Reached] ensures that.
func (from Copy) Restore(config Config) (err error) {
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
		if cause := recover(); cause != nil {
			err = fmt.Errorf("cannot restore store: the copy is damaged: %v", cause)
		}
	}()
	end := fatalHook{end: func(message string) { panic(message) }}
	log := zap.New(newBridge(config.Log), zap.WithFatalHook(end), zap.WithPanicHook(end))
	engine := etcdConfig(config)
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
	return writeRestoredMetadata(
		config.Dir, engine.Name, engine.InitialCluster, engine.InitialClusterToken, from.Engine, now(),
	)
}

// writeRestoredMetadata writes the metadata of a restored store, whose IDs are derived from its first member.
func writeRestoredMetadata(dir, name, members, token, engine string, now time.Time) error {
	urls, err := types.NewURLsMap(members)
	if err != nil {
		return err
	}
	cluster, err := membership.NewClusterFromURLsMap(zap.NewNop(), token, urls)
	if err != nil {
		return err
	}
	l, err := readDiskState(dir)
	if err != nil {
		return err
	}
	return l.write(diskMetadata{
		Schema: 1, Cluster: cluster.ID().String(), Member: cluster.MemberByName(name).ID.String(),
		Created: now.UTC().Truncate(time.Second), Engine: engine,
	})
}

// readable returns an error if this release cannot read the storage format of an etcd version.
func readable(engine string) error {
	format, err := semver.NewVersion(engine)
	if err != nil {
		return fmt.Errorf("cannot restore store: invalid etcd version %q", engine)
	}
	own := semver.New(builtinVersion)
	format.Patch = 0
	own.Patch = 0
	if own.LessThan(*format) {
		return fmt.Errorf(
			"%w: the format is that of etcd %s, and this release has %s; use that release or a later one",
			errNewer, engine, builtinVersion,
		)
	}
	return nil
}

const (
	// Restored is the subdirectory in which a restored store waits to replace the current one.
	Restored = "restored"
	replaced = "replaced" // the previous data, until the next restore
	dataDir  = "etcd"
)

// SwapRestored replaces the store in dir with a restored one, and reports whether there was one. The next call
// completes a swap that a crash interrupted. The previous data is kept in another directory.
func SwapRestored(dir string) (bool, error) {
	next := filepath.Join(dir, Restored)
	if _, err := os.Stat(next); errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err := swapRestored(dir, next); err != nil {
		return false, fmt.Errorf("cannot take over the restored store: %w", err)
	}
	return true, nil
}

// PruneReplaced deletes the data that [SwapRestored] replaced, if that happened before the given time.
func PruneReplaced(dir string, before time.Time) error {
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

func swapRestored(dir, next string) error {
	current := filepath.Join(dir, dataDir)
	incoming := filepath.Join(next, dataDir)
	if _, err := os.Stat(incoming); err == nil {
		if _, err := os.Stat(current); err == nil {
			aside := filepath.Join(dir, replaced)
			if err := os.RemoveAll(aside); err != nil {
				return err
			}
			if err := durable.Move(current, aside); err != nil {
				return err
			}
			now := time.Now()
			if err := os.Chtimes(aside, now, now); err != nil { // for PruneReplaced
				return err
			}
		}
		if err := durable.Move(incoming, current); err != nil {
			return err
		}
	}
	err := durable.Move(filepath.Join(next, metadataFile), filepath.Join(dir, metadataFile))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return os.RemoveAll(next)
}
