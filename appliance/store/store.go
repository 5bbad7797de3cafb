// Package store keeps the objects of the control plane: typed, transactional, watchable, durable.
//
// The engine is etcd, inside this process: the same engine for one, three or five voters, with years of fault testing
// that no log of our own would have. The process reaches it by function calls. A lone voter opens no socket at all. One
// of several listens for the others only, and accepts the keys of present members (peerport.go, endorsement.go).
//
// Promises:
//   - [Store.Update] is atomic, durable when it returns, and serialisable with every other update, of other processes
//     too. One guard key is compared and rewritten by each transaction. Comparing only the keys that were read was
//     rejected: it misses objects that appear in, or vanish from, a listed range, and our rate (hundreds of writes a
//     second at most, against thousands the engine does) does not need the concurrency.
//   - [Store.View] reads one revision.
//   - [Store.Watch] delivers every change after a revision, in order, none twice; when the history is no longer there
//     it fails with kind gone, and the caller lists again.
//
// A lone store grows in place: [Store.Invite] adds members that follow, [Store.Promote] lets them vote (members.go).
// The controller whose member leads is the active one (lead.go).
//
// A store that was there once is opened whole or not at all: [Open] makes no new one in its place (founding.go). A
// member of several that lost its data joins the others anew. While a new release is on trial the data keep the form
// that the release before can open (version.go). [Store.Snapshot] copies a store for a backup; [Restore] makes a lone
// store of the copy, and [Exchange] puts that in the place of another.
//
// A witness votes and keeps a copy that it cannot read: before the first one joins, [Store.Seal] encrypts all records,
// and [Store.SealGuest] the objects of Kubernetes.
//
// The stored form is the JSON of package api. Memory stays small: five minutes of history and few log entries are
// kept, and only hosts that control a site open a store.
package store

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"net/url"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/embed"
	"go.etcd.io/etcd/server/v3/etcdserver/api/membership"
	"go.etcd.io/etcd/server/v3/storage/wal"
)

const (
	prefix = "/roost/v1/"
	guard  = "/roost/guard" // rewritten by every transaction; its value is the transaction's moment

	quota     = 512 << 20        // bytes, history included; a site of 200 hosts needs a few MB
	fullPause = 10 * time.Minute // before a store that stayed full is tidied again

	// history is how long old revisions are kept at least, as in Kubernetes. They count as memory, because the engine
	// maps its file: a busy cluster adds 2.5 MB a minute to every controller.
	history = "5m"

	retries = 16 // attempts of an update against other processes' updates
)

// Config says where and how a store is kept.
type Config struct {
	Dir  string           // directory of the data, made if absent; mode 0700
	Name string           // of this member; stable for the life of Dir
	Now  func() time.Time // nil: time.Now
	Log  *slog.Logger     // nil: silent

	Host string // id of the controller; without one this is the only member, and claims no epoch
	URL  string // of the controller's API

	Peer *Peer // how to speak with the store's other members; nil: this is the only one, and nothing listens

	Quota int64 // bytes that the data may take, history included; 512 MiB when zero

	Existing bool // Dir must hold a store already; one that was there once is never replaced, whatever this says
	Trial    bool // the release before this one must be able to open the store again
	// called when the engine is about to end this process, as it does where it cannot write; may be nil
	Ends func(error)

	// Unlock returns the key of encrypted records, from what [Store.Seal] made of it for each reader; nil: this
	// member has none
	Unlock  func(keys map[string][]byte) ([]byte, error)
	Witness bool // this member votes, and cannot read the records; see [Store.Yield]

	// Standby runs while [Open] waits for the other voters, and returns when ctx ends. local is this member's copy: it
	// behaves as a store without quorum, and is not to be closed. May be nil.
	Standby func(ctx context.Context, local *Store)
}

// Store is an open store. It is safe for concurrent use.
type Store struct {
	etcd   *embed.Etcd
	held   bool   // Trial keeps the data in an older form than this engine's own
	form   string // version of the engine whose form the data have
	client *clientv3.Client
	now    func() time.Time
	log    *slog.Logger

	host, url string
	claiming  sync.Mutex // one claim at a time
	claimFull time.Time  // when a claim last made room; guarded by claiming
	claim     atomic.Pointer[claim]
	confirmed atomic.Pointer[confirmation]

	company *company // nil for one that has no peers
	vault   *vault
	witness bool
	standby bool // it is what Config.Standby gets, and has no leader whatever the engine says

	cleaning sync.Mutex // guards cleanAt
	cleanAt  int64      // Whole of the locks for which this member was cleaned

	mu        sync.Mutex // one update at a time within this process, which spares retries; guards the fields below
	full      time.Time  // when giving up the history last made no room
	committed int64      // revision of this process's last update
	frozen    int        // calls of Freeze that are not thawed

	faults atomic.Int64 // updates that the engine could not decide about

	decoded cache
}

// Open starts the engine and returns when it can write, or when ctx ends.
func Open(ctx context.Context, config Config) (*Store, error) {
	if config.Now == nil {
		config.Now = time.Now
	}
	if config.Log == nil {
		config.Log = slog.New(slog.DiscardHandler)
	}
	if config.Quota == 0 {
		config.Quota = quota
	}
	s := &Store{now: config.Now, log: config.Log, host: config.Host, url: config.URL, witness: config.Witness}
	if config.Witness {
		s.discardOldCopies(config.Dir)
	}
	if err := s.start(ctx, config); err != nil {
		return nil, fmt.Errorf("cannot open store %s: %w", config.Dir, err)
	}
	return s, nil
}

// start starts the engine on the store that must be there, or on none where there may be a new one.
func (s *Store) start(ctx context.Context, config Config) error {
	found, err := lookInto(config.Dir)
	if err != nil {
		return err
	}
	joins := found.joins(config.Peer)
	if !joins {
		if err := found.judge(!config.Existing); err != nil {
			return err
		}
	}
	claim, err := found.claims(config.Trial)
	if err != nil {
		return err
	}
	if s.held = claim != ownEngine; !s.held {
		err = found.raise() // before the engine does: from then on no older one can open the data
	}
	if err != nil {
		return err
	}
	s.form = claim
	say(claim)
	var opened atomic.Bool
	config.Ends = found.condemned(config.Ends, &opened)
	engine := engineConfig(config)
	if config.Peer != nil {
		err = s.startMember(found, config, engine)
	} else if s.etcd, err = startEngine(engine); err != nil {
		err = found.blame(err)
	}
	if err != nil {
		return err
	}
	opened.Store(true)
	if joins {
		if err = s.arrive(ctx, &found, config.Peer, claim); err == nil {
			err = s.ready(ctx)
		}
	} else {
		err = s.awaitQuorum(ctx, found, config)
	}
	if err == nil {
		err = found.keep(config.Now(), s.etcd.Server.Cluster().ID().String(), s.etcd.Server.MemberID().String(), claim)
	}
	if err != nil {
		s.closeEngine()
		return err
	}
	s.connect(config.Unlock)
	if s.host == "" && !s.witness { // others do so when they claim an epoch
		err = s.vault.load(ctx)
	}
	if err == nil {
		err = s.accompany(found)
	}
	if err != nil {
		s.Close()
	}
	return err
}

// startMember starts the engine of a member with peers, and serves its peer port.
func (s *Store) startMember(found look, config Config, engine *embed.Config) (err error) {
	if err := config.Peer.configure(engine); err != nil {
		return err
	}
	var listed []*membership.Member
	if found.joins(config.Peer) {
		if err := found.clear(config.Dir, config.Now()); err != nil {
			return err
		}
		if listed, err = config.Peer.join(engine, config.Log); err != nil {
			return err
		}
	}
	if s.company, err = newCompany(config.Peer); err != nil {
		return err
	}
	if s.etcd, err = startEngine(engine); err != nil {
		s.company.port.close()
		return found.blame(err)
	}
	if listed != nil {
		s.company.port.joining.Store(&listed)
	}
	s.company.port.serve(s.etcd.Server, s.company.fail)
	return nil
}

// startEngine starts the engine. It mostly panics where data are damaged: that is an error like any other here.
func startEngine(config *embed.Config) (engine *embed.Etcd, err error) {
	defer func() {
		if trouble := recover(); trouble != nil {
			engine, err = nil, fmt.Errorf("%w: %v", ErrDamaged, trouble)
		}
	}()
	if engine, err = embed.StartEtcd(config); errors.Is(err, wal.ErrCRCMismatch) {
		err = fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	return engine, err
}

// Held reports whether the store is kept as the release before has it, for a trial. Once that is over, the store is to
// be opened again.
func (s *Store) Held() bool { return s.held }

func engineConfig(config Config) *embed.Config {
	c := embed.NewConfig()
	c.Name = config.Name
	c.Dir = filepath.Join(config.Dir, dataDir)
	c.ZapLoggerBuilder = embed.NewZapLoggerBuilder(zapLogger(config.Log, config.Ends))
	// No listeners. The advertised address is only the member's name toward itself until it has peers.
	c.ListenClientUrls, c.ListenPeerUrls = []url.URL{}, []url.URL{}
	self := url.URL{Scheme: "http", Host: "127.0.0.1:2380"}
	c.AdvertisePeerUrls = []url.URL{self}
	c.AdvertiseClientUrls = []url.URL{{Scheme: "http", Host: "127.0.0.1:2379"}}
	c.InitialCluster = c.Name + "=" + self.String()
	c.InitialClusterToken = rand.Text() // only a new store takes it: two stores have two ids
	c.TickMs, c.ElectionMs = 60, 300    // a lone voter waits one election at every restart
	c.QuotaBackendBytes = config.Quota
	c.AutoCompactionMode, c.AutoCompactionRetention = "periodic", history
	c.SnapshotCount, c.SnapshotCatchUpEntries = 5000, 500
	c.MaxSnapFiles, c.MaxWalFiles = 2, 2
	c.MaxLearners = 2  // two join, then both vote: a store of two votes stops with either
	c.MaxTxnOps = 4096 // one change may concern every host; what concerns all of many kinds goes through Each
	c.WarningApplyDuration = time.Second
	c.Metrics = "basic"
	return c
}

// Close stops the engine. Watches end first.
func (s *Store) Close() {
	s.company.leave()
	s.client.Close()
	s.closeEngine()
}

// closeEngine closes the peer port last: a leader needs it to transfer its leadership.
func (s *Store) closeEngine() {
	s.etcd.Close()
	if s.company != nil {
		s.company.port.close()
	}
}

// Failed delivers the engine's error if it stops by itself, and [ErrLeft] when the other members have removed this one
// or continued the site without it.
func (s *Store) Failed() <-chan error {
	if s.company != nil {
		return s.company.failed
	}
	return s.etcd.Err()
}

// Update runs f in a transaction and commits what it put and deleted. It returns the revision of the commit. When
// another update came first, f runs again on newer data, so it must have no effect outside tx. A transaction that
// changes nothing commits nothing and returns the revision it read.
func (s *Store) Update(ctx context.Context, f func(tx *Tx) error) (int64, error) {
	for range retries {
		faults := s.faults.Load()
		var held *claim
		if s.host != "" {
			var err error
			if held, err = s.hold(ctx); err == nil {
				err = s.former(ctx, held)
			}
			if err != nil {
				return 0, err
			}
		}
		// It waits when the engine has no quorum. So it is done before the turn: all who wait then do so side by side,
		// and are told together.
		tx, err := s.begin(ctx)
		if err != nil {
			return 0, err
		}
		revision, done, err := s.commit(ctx, tx, held, faults, f)
		if done || err != nil {
			return revision, err
		}
	}
	return 0, errors.New("cannot commit to store: too many competing updates")
}

// commit runs f and commits, when it is this update's turn. It is not done when another update came first, or when the
// engine failed one since this one began.
func (s *Store) commit(
	ctx context.Context, tx *Tx, held *claim, faults int64, f func(tx *Tx) error,
) (revision int64, done bool, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.writable(ctx); err != nil {
		return 0, false, err
	}
	if s.faults.Load() != faults {
		return 0, false, nil
	}
	defer func() {
		if unavailable(err) {
			s.faults.Add(1)
		}
	}()
	if s.committed > tx.guard { // while this one waited for its turn
		if tx, err = s.begin(ctx); err != nil {
			return 0, false, err
		}
	}
	if err = tx.run(f); err != nil {
		return 0, false, err
	}
	if len(tx.writes) == 0 {
		return tx.revision, true, nil
	}
	unchanged := []clientv3.Cmp{clientv3.Compare(clientv3.ModRevision(guard), "=", tx.guard)}
	if s.host != "" {
		unchanged = append(unchanged, clientv3.Compare(clientv3.ModRevision(activeKey), "=", held.revision))
	}
	answer, err := s.client.Txn(ctx).
		If(unchanged...).
		Then(append(s.vault.encrypt(tx.operations()), clientv3.OpPut(guard, strconv.FormatInt(tx.moment, 10)))...).
		Else(clientv3.OpGet(activeKey, clientv3.WithKeysOnly())).Commit()
	if errors.Is(err, rpctypes.ErrNoSpace) {
		return s.commitFull(ctx, tx, err)
	}
	if err != nil {
		return 0, false, fmt.Errorf("cannot commit to store: %w", err)
	}
	s.full = time.Time{}
	if answer.Succeeded {
		s.committed = answer.Header.Revision
		s.decoded.follow(tx, s.committed)
	} else {
		s.compareClaim(held, answer.Responses[0].GetResponseRange().Kvs)
	}
	return answer.Header.Revision, answer.Succeeded, nil
}

// unavailable reports whether the engine could not decide about a request, as it cannot without a quorum.
func unavailable(err error) bool {
	return slices.ContainsFunc([]error{
		rpctypes.ErrTimeout, rpctypes.ErrTimeoutDueToLeaderFail, rpctypes.ErrTimeoutDueToConnectionLost,
		rpctypes.ErrNoLeader, rpctypes.ErrStopped, context.DeadlineExceeded,
	}, func(target error) bool { return errors.Is(err, target) })
}

// Recall runs f on what this member has, which may be old. Unlike View it needs no majority.
func (s *Store) Recall(ctx context.Context, f func(tx *Tx) error) error {
	tx, err := s.read(ctx, clientv3.WithSerializable())
	return view(tx, err, f)
}

func view(tx *Tx, err error, f func(tx *Tx) error) error {
	if err != nil {
		return err
	}
	return tx.run(f)
}

// begin reads the guard linearizably, which fixes the revision all other reads of the transaction are made at.
func (s *Store) begin(ctx context.Context) (tx *Tx, err error) {
	for {
		if err := s.quorate(ctx); err != nil {
			return nil, err
		}
		if tx, err = s.read(ctx); !errors.Is(err, rpctypes.ErrLeaderChanged) {
			return tx, err
		}
	}
}

func (s *Store) read(ctx context.Context, how ...clientv3.OpOption) (tx *Tx, err error) {
	answer, err := s.client.Get(ctx, guard, how...)
	if unavailable(err) {
		return nil, fmt.Errorf("%w: %w", errAway, err)
	}
	if err != nil {
		return nil, fmt.Errorf("cannot read store: %w", err)
	}
	at := head{revision: answer.Header.Revision}
	if len(answer.Kvs) > 0 {
		at.guard = answer.Kvs[0].ModRevision
		at.before, _ = strconv.ParseInt(string(answer.Kvs[0].Value), 10, 64) // empty from a release that did not say
	}
	return s.open(ctx, at), nil
}

// open begins a transaction that reads one state.
func (s *Store) open(ctx context.Context, at head) *Tx {
	now := s.now().UTC()
	return &Tx{
		ctx: ctx, client: s.client, decoded: &s.decoded, head: at, now: now, moment: max(now.UnixNano(), at.before+1),
		writes: map[string][]byte{}, encrypted: s.vault.key.Load() != nil,
	}
}
