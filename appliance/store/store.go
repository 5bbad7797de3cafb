// Package store is the control plane's database: typed, transactional, watchable and durable.
//
// It embeds etcd, which serves one, three or five voters alike, and has had years of fault testing that a log of our
// own would not have. The process calls it directly. A single-member store opens no socket. A member of a cluster
// listens only for its peers, and accepts only the keys of current members (peerport.go, endorsement.go).
//
// Promises:
//   - [Store.Update] is atomic, durable when it returns, and serializable with every other update, including those of
//     other processes. Each transaction compares and rewrites one guard key.
//   - [Store.View] reads one revision.
//   - [Store.Watch] delivers every change after a revision, in order and exactly once. If the history is compacted, it
//     fails with kind gone, and the caller lists again.
//
// A single-member store grows in place: [Store.AddLearner] adds learners, and [Store.Promote] makes them voters
// (members.go). The controller whose member is the Raft leader is the active controller, so a failover is a leader
// election (leader.go).
//
// An existing store is opened intact or not at all: [Open] never bootstraps a new one in its place (bootstrap.go). A
// member that has lost its data rejoins the cluster. While a new release is on trial, the data keeps the format that
// the previous release can open (version.go). [Store.Snapshot] copies a store for a backup, [Copy.Restore] creates a
// single-member store from the copy, and [SwapRestored] puts that into service. After a permanent loss of quorum,
// [Config.ForceNewCluster] continues with one member.
//
// A witness votes and stores a copy that it cannot read. Before the first one joins, [Store.EnableEncryption] encrypts
// all records, and [Store.EnableGuestEncryption] the Kubernetes objects.
//
// Records are stored as the JSON of package api. Memory use is small: the history (compactor.go) and the Raft log
// (pacing.go) are bounded in bytes, and only controllers and witnesses open a store.
//
// Rejected: comparing only the keys that a transaction read. That misses objects that appear in or vanish from a
// listed range, and we do not need the concurrency: a site writes hundreds of times a second at most, and etcd handles
// thousands.
package store

import (
	"cmp"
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

	"roost/appliance/spec"
)

const (
	prefix = "/roost/v1/"
	guard  = "/roost/guard" // rewritten by every transaction; its value is the transaction's timestamp

	// quota is the size in bytes at which etcd rejects all writes. It cannot change while a member runs, so it exceeds
	// the [Usage.Limit] of the largest share. The site's own records need a few MB for 200 hosts.
	quota          = 4 << 30
	compactBackoff = 10 * time.Minute // pause before a store that stayed full is compacted again

	retries = 16 // attempts of an update that conflicts with other processes' updates
)

// Config configures a store.
type Config struct {
	Dir  string           // data directory; created with mode 0700 if missing
	Name string           // member name; must not change for the life of Dir
	Now  func() time.Time // nil: time.Now
	Log  *slog.Logger     // nil: silent

	Host string // the controller's host ID; if empty, this is the only member and it claims no epoch
	URL  string // the controller's API URL

	Peer *Peer // nil: a single-member store without a listener

	Quota int64 // for tests: a smaller maximum size of the database in bytes, with a share in proportion

	Existing bool // Dir must contain a store; even if false, a store that once existed is never replaced
	Trial    bool // the previous release must remain able to open the store
	// OnFatal is called before etcd exits the process, as it does when it cannot write. It may be nil.
	OnFatal func(error)

	// Unlock unwraps the site key from the keys that [Store.EnableEncryption] wrapped for the readers. It is nil if
	// this member has no key.
	Unlock  func(keys map[string][]byte) ([]byte, error)
	Witness bool // this member votes but cannot read the records; see [Store.YieldLeadership]

	// Standby runs while [Open] waits for the other voters, and returns when ctx ends. local is this member's copy: it
	// behaves like a store without quorum, and must not be closed. Standby may be nil.
	Standby func(ctx context.Context, local *Store)
}

// Store is an open store. It is safe for concurrent use.
type Store struct {
	etcd   *embed.Etcd
	held   bool   // Trial holds the data in an older format than this etcd's own
	format string // etcd version of the storage format
	client *clientv3.Client
	now    func() time.Time
	log    *slog.Logger

	defaultShare  int64  // share of the guest, in bytes
	stopCompactor func() // waits for it; nil until the store is open

	host, url string
	claiming  sync.Mutex // one claim at a time
	claimFull time.Time  // time when a claim last reclaimed space; guarded by claiming
	claim     atomic.Pointer[claim]
	confirmed atomic.Pointer[confirmation]

	peers   *peerMonitor // nil without peers
	vault   *vault
	witness bool
	standby bool // this is the store that Config.Standby gets, which never reports a leader

	cleaning sync.Mutex // guards cleanAt
	cleanAt  int64      // wrappedKeys.EncryptedAt for which this member was cleaned

	mu        sync.Mutex // serializes this process's updates to avoid retries; guards the fields below
	full      time.Time  // time when a compaction last failed to free enough space
	committed int64      // revision of this process's last update
	frozen    int        // calls of Freeze that are not thawed

	faults atomic.Int64 // number of updates with an unknown outcome

	cache cache
}

// Open starts etcd, and returns when the store accepts writes or ctx ends.
func Open(ctx context.Context, config Config) (*Store, error) {
	if config.Now == nil {
		config.Now = time.Now
	}
	if config.Log == nil {
		config.Log = slog.New(slog.DiscardHandler)
	}
	s := &Store{now: config.Now, log: config.Log, host: config.Host, url: config.URL, witness: config.Witness}
	s.defaultShare = cmp.Or(config.Quota/8*5, spec.DefaultStoreShare)
	if config.Witness {
		s.discardOldCopies(config.Dir)
	}
	if err := s.start(ctx, config); err != nil {
		return nil, fmt.Errorf("cannot open store %s: %w", config.Dir, err)
	}
	return s, nil
}

// start starts etcd on the existing store, or bootstraps a new one if that is allowed.
func (s *Store) start(ctx context.Context, config Config) error {
	disk, err := readDiskState(config.Dir)
	if err != nil {
		return err
	}
	joins := disk.joins(config.Peer)
	if !joins {
		if err := disk.check(!config.Existing); err != nil {
			return err
		}
	}
	format, err := disk.formatVersion(config.Trial)
	if err != nil {
		return err
	}
	s.held = format != builtinVersion
	if !s.held {
		err = disk.recordUpgrade() // before etcd upgrades the format, which older versions cannot open
	}
	if err != nil {
		return err
	}
	s.format = format
	setVersion(format)
	var opened atomic.Bool
	config.OnFatal = disk.fatalHandler(config.OnFatal, &opened)
	engine := etcdConfig(config)
	if config.Peer != nil {
		err = s.startMember(disk, config, engine)
	} else {
		s.etcd, err = startEtcd(engine)
		if err != nil {
			err = disk.classify(err)
		}
	}
	if err != nil {
		return err
	}
	opened.Store(true)
	if joins {
		if err = s.awaitFirstCommit(ctx, &disk, config.Peer, format); err == nil {
			err = s.ready(ctx)
		}
	} else {
		err = s.awaitQuorum(ctx, disk, config)
	}
	if err == nil {
		server := s.etcd.Server
		err = disk.recordIdentity(config.Now(), server.Cluster().ID().String(), server.MemberID().String(), format)
	}
	if err != nil {
		s.closeEtcd()
		return err
	}
	s.connect(config.Unlock)
	if s.host == "" && !s.witness { // controllers load the key when they claim an epoch
		err = s.vault.load(ctx)
	}
	if err == nil {
		err = s.startMonitor(disk)
	}
	if err != nil {
		s.Close()
		return err
	}
	s.stopCompactor = background(context.Background(), s.compactHistory)
	return nil
}

// background runs f in a goroutine, and returns a function that cancels it and waits for it.
func background(ctx context.Context, f func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() { f(ctx) })
	return func() { cancel(); running.Wait() }
}

// startMember starts etcd for a member with peers, and serves its peer port.
func (s *Store) startMember(disk diskState, config Config, engine *embed.Config) (err error) {
	if err := config.Peer.configure(engine); err != nil {
		return err
	}
	if remote := config.Peer.Remote; len(remote) > 0 {
		s.log.Info("the store uses the timers for a WAN", "remote", remote)
	}
	var listed []*membership.Member
	if disk.joins(config.Peer) {
		if err := disk.clear(config.Dir, config.Now()); err != nil {
			return err
		}
		listed, err = config.Peer.join(engine, config.Log)
		if err != nil {
			return err
		}
	}
	s.peers, err = newPeerMonitor(config.Peer)
	if err != nil {
		return err
	}
	s.etcd, err = startEtcd(engine)
	if err != nil {
		s.peers.port.close()
		return disk.classify(err)
	}
	if listed != nil {
		s.peers.port.joining.Store(&listed)
	}
	s.peers.port.serve(s.etcd.Server, s.peers.fail)
	return nil
}

// startEtcd starts etcd. etcd usually panics on damaged data, which is returned as [ErrDamaged].
func startEtcd(config *embed.Config) (engine *embed.Etcd, err error) {
	defer func() {
		if cause := recover(); cause != nil {
			engine = nil
			err = fmt.Errorf("%w: %v", ErrDamaged, cause)
		}
	}()
	engine, err = embed.StartEtcd(config)
	if errors.Is(err, wal.ErrCRCMismatch) {
		err = fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	return engine, err
}

// Held reports whether the store is held in the previous release's format during a trial. It must be reopened after
// the trial.
func (s *Store) Held() bool { return s.held }

func etcdConfig(config Config) *embed.Config {
	c := embed.NewConfig()
	c.Name = config.Name
	c.Dir = filepath.Join(config.Dir, dataDir)
	c.ZapLoggerBuilder = embed.NewZapLoggerBuilder(zapLogger(config.Log, config.OnFatal))
	// No listeners. The advertised URL only identifies the member to itself until it has peers.
	c.ListenClientUrls = []url.URL{}
	c.ListenPeerUrls = []url.URL{}
	self := url.URL{Scheme: "http", Host: "127.0.0.1:2380"}
	c.AdvertisePeerUrls = []url.URL{self}
	c.AdvertiseClientUrls = []url.URL{{Scheme: "http", Host: "127.0.0.1:2379"}}
	c.InitialCluster = c.Name + "=" + self.String()
	c.InitialClusterToken = rand.Text() // used only at bootstrap, so that each store has a unique ID
	// A single voter waits for one election at every restart.
	c.TickMs = 60
	c.ElectionMs = 300
	c.QuotaBackendBytes = cmp.Or(config.Quota, quota)
	c.SnapshotCount = 5000
	c.SnapshotCatchUpEntries = 500
	c.MaxSnapFiles = 2
	c.MaxWalFiles = 2
	c.MaxLearners = 2  // two learners are promoted together: a cluster of two voters tolerates no failure
	c.MaxTxnOps = 4096 // one update may touch every host; larger changes use Each
	c.WarningApplyDuration = time.Second
	c.Metrics = "basic"
	return c
}

// Close stops etcd. Watches end first.
func (s *Store) Close() {
	if s.stopCompactor != nil {
		s.stopCompactor()
	}
	s.peers.close()
	s.client.Close()
	s.closeEtcd()
}

// closeEtcd closes the peer port last, because a leader needs it to transfer leadership.
func (s *Store) closeEtcd() {
	s.etcd.Close()
	if s.peers != nil {
		s.peers.port.close()
	}
}

// Failed delivers etcd's error if it stops by itself. It delivers [ErrNotMember] if the other members have removed
// this one, or formed a new cluster without it.
func (s *Store) Failed() <-chan error {
	if s.peers != nil {
		return s.peers.failed
	}
	return s.etcd.Err()
}

// Update runs f in a transaction, commits its puts and deletes, and returns the revision of the commit. If another
// update commits first, f runs again on the newer data, so it must have no effect outside tx. A transaction without
// changes commits nothing and returns the revision that it read.
func (s *Store) Update(ctx context.Context, f func(tx *Tx) error) (int64, error) {
	for range retries {
		faults := s.faults.Load()
		var held *claim
		if s.host != "" {
			var err error
			held, err = s.ensureClaim(ctx)
			if err == nil {
				err = s.checkEpoch(ctx, held)
			}
			if err != nil {
				return 0, err
			}
		}
		// begin blocks while there is no quorum. It runs before the lock is taken, so that waiting updates time out
		// together, not one after another.
		tx, err := s.begin(ctx)
		if err = cmp.Or(err, ctx.Err()); err != nil { // etcd may serve a read although ctx has ended
			return 0, err
		}
		revision, done, err := s.commit(ctx, tx, held, faults, f)
		if done || err != nil {
			return revision, err
		}
	}
	return 0, errors.New("cannot commit to store: too many competing updates")
}

// commit takes the lock, runs f and commits. done is false if another update committed first, or if an update had an
// unknown outcome since this one began.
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
	if s.committed > tx.guard { // another update committed while this one waited for the lock
		tx, err = s.begin(ctx)
		if err != nil {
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
	defer s.cache.announce(tx)()
	response, err := s.client.Txn(ctx).
		If(unchanged...).
		Then(append(s.vault.encrypt(tx.operations()), clientv3.OpPut(guard, strconv.FormatInt(tx.timestamp, 10)))...).
		Else(clientv3.OpGet(activeKey, clientv3.WithKeysOnly())).Commit()
	if errors.Is(err, rpctypes.ErrNoSpace) {
		return s.commitNoSpace(ctx, tx, err)
	}
	if err != nil {
		return 0, false, fmt.Errorf("cannot commit to store: %w", err)
	}
	s.full = time.Time{}
	if response.Succeeded {
		s.committed = response.Header.Revision
		s.cache.advance(tx, s.committed)
	} else {
		s.compareClaim(held, response.Responses[0].GetResponseRange().Kvs)
	}
	return response.Header.Revision, response.Succeeded, nil
}

// unavailable reports whether the outcome of a request is unknown, as it is without quorum.
func unavailable(err error) bool {
	return slices.ContainsFunc([]error{
		rpctypes.ErrTimeout, rpctypes.ErrTimeoutDueToLeaderFail, rpctypes.ErrTimeoutDueToConnectionLost,
		rpctypes.ErrNoLeader, rpctypes.ErrStopped, context.DeadlineExceeded,
	}, func(target error) bool { return errors.Is(err, target) })
}

// LocalView runs f on this member's copy, which may be stale. Unlike View, it needs no quorum.
func (s *Store) LocalView(ctx context.Context, f func(tx *Tx) error) error {
	tx, err := s.read(ctx, clientv3.WithSerializable())
	return view(tx, err, f)
}

func view(tx *Tx, err error, f func(tx *Tx) error) error {
	if err != nil {
		return err
	}
	return tx.run(f)
}

// begin reads the guard linearizably. That fixes the revision for all other reads of the transaction.
func (s *Store) begin(ctx context.Context) (tx *Tx, err error) {
	for {
		if err := s.awaitLeader(ctx); err != nil {
			return nil, err
		}
		tx, err = s.read(ctx)
		if !errors.Is(err, rpctypes.ErrLeaderChanged) {
			return tx, err
		}
	}
}

func (s *Store) read(ctx context.Context, opts ...clientv3.OpOption) (tx *Tx, err error) {
	if s.isStalled() {
		return nil, errStalled
	}
	response, err := s.client.Get(ctx, guard, opts...)
	if unavailable(err) {
		return nil, fmt.Errorf("%w: %w", errNoQuorum, err)
	}
	if err != nil {
		return nil, fmt.Errorf("cannot read store: %w", err)
	}
	at := head{revision: response.Header.Revision}
	if len(response.Kvs) > 0 {
		at.guard = response.Kvs[0].ModRevision
		at.before, _ = strconv.ParseInt(string(response.Kvs[0].Value), 10, 64) // empty if an earlier release wrote it
	}
	s.cache.await(ctx, at.guard)
	return s.open(ctx, at), nil
}

// open begins a transaction that reads the given state.
func (s *Store) open(ctx context.Context, at head) *Tx {
	now := s.now().UTC()
	return &Tx{
		ctx: ctx, client: s.client, cache: &s.cache, head: at, now: now, timestamp: max(now.UnixNano(), at.before+1),
		writes: map[string][]byte{}, encrypted: s.vault.key.Load() != nil, bytesInUse: s.bytesInUse,
	}
}
