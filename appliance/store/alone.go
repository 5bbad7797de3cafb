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

// survivor is a member that is to become the only one of its store. It must not be open.
type survivor struct {
	members []Member // as it knows them, itself included; those that answer are not lost
	blocker error    // a member that does not respond although it runs, or has continued the site already

	config Config
	found  look
	self   Member
	only   bool // it is the only voter, and has learners
}

// Survive makes the member in Dir, which must not be open, the only one of its store, after most of the others were
// lost for good. It refuses while a majority runs, however slowly. Peer is needed.
//
// The member keeps all records that it has. The epoch is raised: hosts that heard of it obey none of the others, should
// they come back. settle is run in an update. Survive may be called again after a crash.
//
// One that votes goes on with its data. One that follows cannot: the engine ends without a vote. A new store is made of
// its copy, and whoever watched the former one lists again.
//
// The only voter may have no usable data. It then just forgets its learners, so that a backup may replace the data.
func (c Config) Survive(ctx context.Context, settle func(tx *Tx) error) error {
	v, err := c.survivor(ctx)
	if err == nil {
		err = v.refuses()
	}
	switch {
	case err != nil:
	case v.only:
		err = v.dropLearners(ctx, settle)
	case v.self.Learner:
		err = v.restart(ctx, settle)
	default:
		err = v.force(ctx, settle)
	}
	if err != nil {
		return fmt.Errorf("cannot make this controller the only one: %w", err)
	}
	return nil
}

func (c Config) survivor(ctx context.Context) (*survivor, error) {
	if c.Now == nil {
		c.Now = time.Now
	}
	if c.Log == nil {
		c.Log = slog.New(slog.DiscardHandler)
	}
	if c.Quota == 0 {
		c.Quota = quota
	}
	v := &survivor{config: c}
	return v, v.look(ctx)
}

func (v *survivor) look(ctx context.Context) (err error) {
	if v.found, err = lookInto(v.config.Dir); err != nil {
		return err
	}
	r := v.found.record
	if v.only = r.replicated() && len(r.Others) == 0 && !r.Left && r.Superseded == ""; v.only {
		for name, url := range v.found.record.Learners {
			v.members = append(v.members, Member{Name: name, URL: url, Learner: true})
		}
		return v.probe(ctx)
	}
	if v.found.record != nil {
		v.found.record.Superseded = "" // its successor may be lost in turn
	}
	if err := v.found.judge(false); err != nil {
		return err
	}
	if v.found.record == nil {
		return errors.New("it never had other members")
	}
	stored, err := storedMembers(v.database())
	if err != nil {
		return err
	}
	for _, m := range stored {
		next := Member{ID: m.ID.String(), Name: m.Name, URL: strings.Join(m.PeerURLs, ","), Learner: m.IsLearner}
		if next.Self = next.ID == v.found.record.Member; next.Self {
			v.self = next
		}
		v.members = append(v.members, next)
	}
	if !v.self.Self {
		return fmt.Errorf("%w: it is not among the members that it knows", ErrLeft)
	}
	return v.probe(ctx)
}

// probe finds out which of the other members run.
func (v *survivor) probe(ctx context.Context) error {
	round, err := rafthttp.NewRoundTripper(v.config.Peer.tls(), connectTimeout)
	if err != nil {
		return err
	}
	others := &company{round: round, stop: func() {}}
	defer others.leave()
	blockers := make([]error, len(v.members))
	var wait sync.WaitGroup
	for i := range v.members {
		m := &v.members[i]
		if m.Self {
			continue
		}
		wait.Go(func() {
			status, runs, err := others.runs(ctx, m.URL)
			switch m.Answers = runs; {
			case err != nil:
				blockers[i] = api.Conflict.Errorf("the controller at %s accepts connections and does not respond; "+
					"try again, or switch it off", m.URL)
			case runs && status.cluster != v.found.record.Cluster:
				blockers[i] = api.Conflict.Errorf("the controller at %s has continued the site already; "+
					"this one joins it by itself", m.URL)
			case runs && v.only:
				blockers[i] = api.Conflict.Errorf("the controller at %s runs, and has a copy of the store; "+
					"if this one has lost its data, run the command there", m.URL)
			}
		})
	}
	wait.Wait()
	v.blocker = cmp.Or(blockers...)
	return ctx.Err()
}

func (v *survivor) database() string { return filepath.Join(v.config.Dir, dataDir, "member/snap/db") }

// storedMembers reads the members in the data of a store that is not open.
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
			return errors.New("its data name no members")
		}
		return bucket.ForEach(func(_, value []byte) error {
			m := &membership.Member{}
			members = append(members, m)
			return json.Unmarshal(value, m)
		})
	})
	return members, err
}

// refuses returns why the member cannot become the only one: the others go on without it, or one of them has newer
// data.
func (v *survivor) refuses() error {
	votes, answering := 0, 0
	var there []string
	for _, m := range v.members {
		if m.Learner {
			continue
		}
		votes++
		if m.Self || m.Answers {
			answering++
		}
		if m.Answers {
			there = append(there, m.URL)
		}
	}
	switch {
	case v.blocker != nil || v.only:
		return v.blocker
	case len(v.members) == 1 && v.found.record.replicated(): // it was interrupted before
		return nil
	case len(v.members) == 1:
		return api.Conflict.Errorf("this controller is the only one already")
	case answering > votes/2 && len(there) > 0:
		return api.Conflict.Errorf("most of the site's controllers answer, at %s", strings.Join(there, ", "))
	case v.self.Learner && len(there) > 0:
		return api.Conflict.Errorf("the controller at %s answers, and its data are newer", strings.Join(there, ", "))
	}
	return nil
}

// dropLearners gives up the learners of the only voter, and removes them if its data can be opened. One of them may
// have continued the site meanwhile, so that hosts need a higher epoch.
func (v *survivor) dropLearners(ctx context.Context, settle func(tx *Tx) error) error {
	v.found.record.Learners = nil
	if err := v.found.write(*v.found.record); err != nil || v.found.judge(false) != nil {
		return err
	}
	v.config.Ends = func(err error) { panic(err) } // instead of an exit: startEngine reports it as damage
	if err := v.force(ctx, settle); !errors.Is(err, ErrDamaged) {
		return err
	}
	return nil
}

// force removes the others without asking them.
func (v *survivor) force(ctx context.Context, settle func(tx *Tx) error) error {
	claim, err := v.found.claims(v.config.Trial)
	if err != nil {
		return err
	}
	if claim == ownEngine {
		if err := v.found.raise(); err != nil {
			return err
		}
	}
	say(claim)
	engine := engineConfig(v.config)
	engine.ForceNewCluster = true
	s := &Store{now: v.config.Now, log: v.config.Log, form: claim}
	if s.etcd, err = startEngine(engine); err != nil {
		return err
	}
	s.connect(v.config.Unlock)
	defer s.Close()
	if err := s.ready(ctx); err != nil {
		return err
	}
	if err := s.vault.load(ctx); err != nil {
		return err
	}
	if err := s.begins(ctx, settle); err != nil {
		return err
	}
	return v.found.amend(func(r *record) { r.Others, r.Learners, r.Superseded = nil, nil, "" })
}

// begins settles what a store that has lost the others must not go on with.
func (s *Store) begins(ctx context.Context, settle func(tx *Tx) error) error {
	if err := s.Supersede(ctx); err != nil {
		return err
	}
	_, err := s.Update(ctx, settle)
	return err
}

// restart puts a new store, made of the member's copy, in the place of the member.
func (v *survivor) restart(ctx context.Context, settle func(tx *Tx) error) error {
	next := v.config
	next.Dir, next.Host, next.Peer, next.Existing = filepath.Join(v.config.Dir, "alone"), "", nil, true
	if err := os.RemoveAll(next.Dir); err != nil {
		return err
	}
	defer os.RemoveAll(next.Dir) // it is not there any more when all went well
	if err := os.MkdirAll(next.Dir, 0o700); err != nil {
		return err
	}
	status, err := snapshot.NewV3(zapLogger(v.config.Log, nil)).Status(v.database())
	if err != nil {
		return err
	}
	from := Copy{File: filepath.Join(next.Dir, "snapshot"), Revision: status.Revision, Engine: v.found.record.Engine}
	if err := seal(v.database(), from.File); err != nil {
		return err
	}
	if err := errors.Join(Restore(next, from), os.Remove(from.File)); err != nil {
		return err
	}
	s, err := Open(ctx, next)
	if err != nil {
		return err
	}
	err = s.begins(ctx, settle)
	s.Close()
	if err != nil {
		return err
	}
	if err := durable.Move(next.Dir, filepath.Join(v.config.Dir, Restored)); err != nil {
		return err
	}
	_, err = Exchange(v.config.Dir)
	return err
}

// seal copies the engine's database and adds the checksum that a snapshot has.
func seal(database, to string) error {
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
