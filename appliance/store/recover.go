package store

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	bolt "go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"
	"go.etcd.io/etcd/etcdutl/v3/snapshot"
	"go.etcd.io/etcd/server/v3/etcdserver/api/membership"
	"go.etcd.io/etcd/server/v3/etcdserver/api/rafthttp"
	"go.etcd.io/etcd/server/v3/storage/schema"

	"roost/appliance/api"
	"roost/images/durable"
)

// recovery holds the state of [Config.ForceNewCluster].
type recovery struct {
	members []Member // members from this member's data, including itself; reachable ones are not lost
	blocker error    // set if a member runs but does not respond, or has already formed a new cluster

	config    Config
	disk      diskState
	self      Member
	onlyVoter bool // this is the only voter, and it has learners
}

// ForceNewCluster makes the member in Dir the only member of its cluster, after a permanent loss of quorum. The store
// must be closed, and Peer must be set. It refuses while a majority is running, however slowly.
//
// The member keeps all its records. The epoch is raised, so hosts that have seen it reject the other controllers if
// those return. finish runs in an update. The call is safe to repeat after a crash.
//
// A voter continues with its data. A learner cannot, because etcd exits if there is no voter: a new cluster is
// restored from the learner's copy, and watchers must list again.
//
// If the only voter has no usable data, it just drops its learners, so that a backup may replace the data.
func (c Config) ForceNewCluster(ctx context.Context, finish func(tx *Tx) error) error {
	rec, err := c.newRecovery(ctx, c.closedMembers)
	if err == nil {
		err = rec.precheck()
	}
	switch {
	case err != nil:
	case rec.onlyVoter:
		err = rec.dropLearners(ctx, finish)
	case rec.self.Learner:
		err = rec.restoreFromLearner(ctx, finish)
	default:
		err = rec.force(ctx, finish)
	}
	if err != nil {
		return fmt.Errorf("cannot make this controller the only one: %w", err)
	}
	return nil
}

// CheckNewCluster runs the checks of [Config.ForceNewCluster] while the store is still open, and changes nothing. c is
// the configuration with which it was opened.
func (s *Store) CheckNewCluster(ctx context.Context, c Config) error {
	members := func() ([]*membership.Member, error) { return s.etcd.Server.Cluster().Members(), nil }
	rec, err := c.newRecovery(ctx, members)
	if err != nil {
		return err
	}
	return rec.precheck()
}

// memberList returns the members of the cluster, as this member has stored them.
type memberList func() ([]*membership.Member, error)

// closedMembers is the memberList of a closed store.
func (c Config) closedMembers() ([]*membership.Member, error) { return storedMembers(c.database()) }

func (c Config) newRecovery(ctx context.Context, members memberList) (*recovery, error) {
	if c.Now == nil {
		c.Now = time.Now
	}
	if c.Log == nil {
		c.Log = slog.New(slog.DiscardHandler)
	}
	rec := &recovery{config: c}
	return rec, rec.inspect(ctx, members)
}

func (rec *recovery) inspect(ctx context.Context, members memberList) (err error) {
	rec.disk, err = readDiskState(rec.config.Dir)
	if err != nil {
		return err
	}
	r := rec.disk.meta
	rec.onlyVoter = r.replicated() && len(r.Others) == 0 && !r.Left && r.Superseded == ""
	if rec.onlyVoter {
		for name, url := range rec.disk.meta.Learners {
			rec.members = append(rec.members, Member{Name: name, URL: url, Learner: true})
		}
		return rec.probe(ctx)
	}
	if rec.disk.meta != nil {
		rec.disk.meta.Superseded = "" // the new cluster may have been lost too
	}
	if err := rec.disk.check(false); err != nil {
		return err
	}
	if rec.disk.meta == nil {
		return errors.New("it was never part of a cluster")
	}
	stored, err := members()
	if err != nil {
		return err
	}
	for _, m := range stored {
		next := Member{ID: m.ID.String(), Name: m.Name, URL: strings.Join(m.PeerURLs, ","), Learner: m.IsLearner}
		next.Self = next.ID == rec.disk.meta.Member
		if next.Self {
			rec.self = next
		}
		rec.members = append(rec.members, next)
	}
	if !rec.self.Self {
		return fmt.Errorf("%w: it is missing from its own member list", ErrNotMember)
	}
	return rec.probe(ctx)
}

// probe determines which of the other members are running.
func (rec *recovery) probe(ctx context.Context) error {
	round, err := rafthttp.NewRoundTripper(rec.config.Peer.tls(), connectTimeout)
	if err != nil {
		return err
	}
	others := &peerMonitor{transport: round, stop: func() {}}
	defer others.close()
	blockers := make([]error, len(rec.members))
	var wait sync.WaitGroup
	for i := range rec.members {
		m := &rec.members[i]
		if m.Self {
			continue
		}
		wait.Go(func() {
			status, runs, err := others.mayBeRunning(ctx, m.URL)
			m.Reachable = runs
			switch {
			case err != nil:
				blockers[i] = api.Conflict.Errorf("the controller at %s accepts connections and does not respond; "+
					"try again, or switch it off", m.URL)
			case runs && status.cluster != rec.disk.meta.Cluster:
				blockers[i] = api.Conflict.Errorf("the controller at %s has continued the site already; "+
					"this one joins it by itself", m.URL)
			case runs && rec.onlyVoter:
				blockers[i] = api.Conflict.Errorf("the controller at %s runs, and has a copy of the store; "+
					"if this one has lost its data, run the command there", m.URL)
			}
		})
	}
	wait.Wait()
	rec.blocker = cmp.Or(blockers...)
	return ctx.Err()
}

func (c Config) database() string {
	return filepath.Join(c.Dir, dataDir, "member/snap/db")
}

// storedMembers reads the member list from the database of a closed store.
func storedMembers(path string) (members []*membership.Member, err error) {
	db, err := bolt.Open(path, 0o400, &bolt.Options{ReadOnly: true, Timeout: time.Second})
	if errors.Is(err, bolterrors.ErrTimeout) {
		return nil, api.Busy.Errorf("another process has it open")
	}
	if err != nil {
		return nil, err
	}
	defer db.Close()
	err = db.View(func(tx *bolt.Tx) error {
		bucket := tx.Bucket(schema.Members.Name())
		if bucket == nil {
			return errors.New("its database lists no members")
		}
		return bucket.ForEach(func(_, value []byte) error {
			m := &membership.Member{}
			members = append(members, m)
			return json.Unmarshal(value, m)
		})
	})
	return members, err
}

// precheck returns an error if the member must not form a new cluster: the others still have quorum, or one of them
// has newer data.
func (rec *recovery) precheck() error {
	voters := 0
	reachable := 0
	var reachableURLs []string
	for _, m := range rec.members {
		if m.Learner {
			continue
		}
		voters++
		if m.Self || m.Reachable {
			reachable++
		}
		if m.Reachable {
			reachableURLs = append(reachableURLs, m.URL)
		}
	}
	switch {
	case rec.blocker != nil || rec.onlyVoter:
		return rec.blocker
	case len(rec.members) == 1 && rec.disk.meta.replicated(): // an earlier call was interrupted
		return nil
	case len(rec.members) == 1:
		return api.Conflict.Errorf("this controller is the only one already")
	case reachable > voters/2 && len(reachableURLs) > 0:
		return api.Conflict.Errorf("most of the site's controllers answer, at %s", strings.Join(reachableURLs, ", "))
	case rec.self.Learner && len(reachableURLs) > 0:
		return api.Conflict.Errorf("the controller at %s answers, and its data are newer",
			strings.Join(reachableURLs, ", "))
	}
	return nil
}

// dropLearners forgets the learners of the only voter, and removes them from the cluster if the data can be opened. It
// raises the epoch, because one of them may have formed a new cluster in the meantime.
func (rec *recovery) dropLearners(ctx context.Context, finish func(tx *Tx) error) error {
	rec.disk.meta.Learners = nil
	if err := rec.disk.write(*rec.disk.meta); err != nil || rec.disk.check(false) != nil {
		return err
	}
	rec.config.OnFatal = func(err error) { panic(err) } // instead of exiting; startEtcd reports the panic as damage
	if err := rec.force(ctx, finish); !errors.Is(err, ErrDamaged) {
		return err
	}
	return nil
}

// force removes all other members without their agreement.
func (rec *recovery) force(ctx context.Context, finish func(tx *Tx) error) error {
	claim, err := rec.disk.formatVersion(rec.config.Trial)
	if err != nil {
		return err
	}
	if claim == builtinVersion {
		if err := rec.disk.recordUpgrade(); err != nil {
			return err
		}
	}
	setVersion(claim)
	engine := etcdConfig(rec.config)
	engine.ForceNewCluster = true
	s := &Store{now: rec.config.Now, log: rec.config.Log, format: claim}
	s.etcd, err = startEtcd(engine)
	if err != nil {
		return err
	}
	s.connect(rec.config.Unlock)
	defer s.Close()
	if err := s.ready(ctx); err != nil {
		return err
	}
	if err := s.vault.load(ctx); err != nil {
		return err
	}
	if err := s.beginNewCluster(ctx, finish); err != nil {
		return err
	}
	return rec.disk.update(func(r *diskMetadata) {
		r.Others = nil
		r.Learners = nil
		r.Superseded = ""
	})
}

// beginNewCluster raises the epoch and runs the caller's update.
func (s *Store) beginNewCluster(ctx context.Context, finish func(tx *Tx) error) error {
	if err := s.Supersede(ctx); err != nil {
		return err
	}
	_, err := s.Update(ctx, finish)
	return err
}

// restoreFromLearner replaces the learner with a new cluster that is restored from its copy.
func (rec *recovery) restoreFromLearner(ctx context.Context, finish func(tx *Tx) error) error {
	next := rec.config
	next.Dir = filepath.Join(rec.config.Dir, "alone")
	next.Host = ""
	next.Peer = nil
	next.Existing = true
	if err := os.RemoveAll(next.Dir); err != nil {
		return err
	}
	defer os.RemoveAll(next.Dir) // already moved on success
	if err := os.MkdirAll(next.Dir, 0o700); err != nil {
		return err
	}
	status, err := snapshot.NewV3(zapLogger(rec.config.Log, nil)).Status(rec.config.database())
	if err != nil {
		return err
	}
	from := Copy{File: filepath.Join(next.Dir, "snapshot"), Revision: status.Revision, Engine: rec.disk.meta.Engine}
	if err := copyAsSnapshot(rec.config.database(), from.File); err != nil {
		return err
	}
	if err := errors.Join(from.Restore(next), os.Remove(from.File)); err != nil {
		return err
	}
	s, err := Open(ctx, next)
	if err != nil {
		return err
	}
	err = s.beginNewCluster(ctx, finish)
	s.Close()
	if err != nil {
		return err
	}
	if err := durable.Move(next.Dir, filepath.Join(rec.config.Dir, Restored)); err != nil {
		return err
	}
	_, err = SwapRestored(rec.config.Dir)
	return err
}

// copyAsSnapshot copies etcd's database and appends the checksum that a snapshot needs.
func copyAsSnapshot(database, to string) error {
	from, err := os.Open(database)
	if err != nil {
		return err
	}
	defer from.Close()
	out, err := os.OpenFile(to, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	sum := sha256.New()
	_, err = io.Copy(io.MultiWriter(out, sum), from)
	if err == nil {
		_, err = out.Write(sum.Sum(nil))
	}
	return errors.Join(err, out.Close())
}
