package store

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"roost/appliance/api"
	"roost/images/sleep"
)

// activeKey holds the site's [Active] record. It is outside the object prefix.
const activeKey = "/roost/active"

// Active identifies the active controller, which is the leader and the only writer. The epoch is a fencing token: once
// another controller has claimed the next epoch, all writes of this one are rejected.
type Active struct {
	Epoch int64     `json:"epoch"`
	Host  string    `json:"host"` // host ID
	URL   string    `json:"url"`  // API URL
	Since time.Time `json:"since"`

	Previous string `json:"previous,omitempty"` // Host of the previous epoch, if that is known
	Raised   bool   `json:"raised,omitempty"`   // set by [Tx.RaiseEpoch]: the next epoch is not a failover
}

// claim is an epoch that this member holds.
type claim struct {
	term     uint64 // Raft term in which it was claimed
	revision int64  // revision of activeKey after the claim
	active   Active
}

// leaderPoll is the interval at which the leader verifies its leadership. etcd signals a new leader, but not the loss
// of one.
const leaderPoll = 200 * time.Millisecond

// leaderWait is how long a request waits for a leader election.
const leaderWait = 2 * time.Second

// Lead calls f whenever this member becomes the leader and has claimed an epoch. The context of f is canceled when
// leadership is lost, and f must then return promptly. Lead returns when ctx ends.
func (s *Store) Lead(ctx context.Context, f func(context.Context, Active)) {
	for ctx.Err() == nil {
		changed := s.etcd.Server.LeaderChangedNotify()
		if s.isLeader() {
			_, _, err := s.readActive(ctx) // after a linearizable read, etcd reports the current term
			var held *claim
			if err == nil {
				held, err = s.ensureClaim(ctx)
			}
			if err != nil {
				s.log.Warn("cannot become the active controller for now", "error", err)
				waitOrChange(ctx, changed, time.Second)
				continue
			}
			s.lead(ctx, changed, held, f)
			continue
		}
		if s.etcd.Server.Leader() == s.etcd.Server.MemberID() { // etcd does not signal the end of a stall
			waitOrChange(ctx, changed, time.Second)
			continue
		}
		waitOrChange(ctx, changed, time.Minute)
	}
}

func (s *Store) lead(ctx context.Context, changed <-chan struct{}, held *claim, f func(context.Context, Active)) {
	ctx, stop := context.WithCancel(context.WithValue(ctx, claimKey{}, held))
	defer stop()
	go func() {
		defer stop()
		for s.isLeader() && s.etcd.Server.Term() == held.term && s.claim.Load() == held {
			if !waitOrChange(ctx, changed, leaderPoll) {
				return
			}
			changed = s.etcd.Server.LeaderChangedNotify()
		}
	}()
	f(ctx, held.active)
	<-ctx.Done() // f may return early, but is not called twice in one epoch
}

// claimKey is the context key of the claim in the contexts that [Store.Lead] creates.
type claimKey struct{}

// checkEpoch returns an error if ctx belongs to an earlier epoch than the one held now. Its caller's state is stale,
// because another controller may have been active in between.
func (s *Store) checkEpoch(ctx context.Context, held *claim) error {
	if began, ok := ctx.Value(claimKey{}).(*claim); ok && began != held {
		return api.Misdirected.Errorf("cannot change the site in epoch %d: a later epoch has begun", began.active.Epoch)
	}
	return nil
}

// waitOrChange waits for the given time or a leader change, whichever comes first. It returns false if ctx ended.
func waitOrChange(ctx context.Context, changed <-chan struct{}, timeout time.Duration) bool {
	timer := time.NewTimer(timeout)
	defer timer.Stop()
	select {
	case <-changed:
	case <-timer.C:
	case <-ctx.Done():
		return false
	}
	return true
}

func (s *Store) isLeader() bool { return s.leader() == s.etcd.Server.MemberID() }

// IsLeader reports whether this member is the leader, and its controller therefore the active one.
func (s *Store) IsLeader() bool { return s.isLeader() }

// HasLeader reports whether this member knows a leader. It does not soon after it has lost quorum.
func (s *Store) HasLeader() bool { return s.leader() != 0 }

// CheckLeader returns nil if this member is the leader. Otherwise it returns a problem that redirects the request to
// the active controller.
func (s *Store) CheckLeader(ctx context.Context) error {
	if s.isLeader() {
		return nil
	}
	return s.misdirected(ctx)
}

// errWatchNoLeader ends a watch on a member without a leader. The watch would otherwise stall silently.
var errWatchNoLeader = api.Busy.Errorf("cannot watch here: this controller has lost quorum")

const noLeaderTimeout = 5 * time.Second

// cancelWithoutLeader cancels ctx when this member has had no leader for noLeaderTimeout.
func (s *Store) cancelWithoutLeader(ctx context.Context, end context.CancelCauseFunc) {
	for {
		changed := s.etcd.Server.LeaderChangedNotify()
		wait := sleep.AlignToSecond(time.Now(), time.Second) // Kubernetes has dozens of watches
		leaderless := s.leader() == 0
		if leaderless {
			wait = noLeaderTimeout
		}
		began := time.Now()
		if !waitOrChange(ctx, changed, wait) {
			return
		}
		if leaderless && s.leader() == 0 && time.Since(began) >= noLeaderTimeout {
			end(errWatchNoLeader)
			return
		}
	}
}

// Active returns the active controller, or nil if no controller has claimed an epoch yet.
func (s *Store) Active(ctx context.Context) (*Active, error) {
	active, _, err := s.readActive(ctx, clientv3.WithSerializable())
	return active, err
}

func (s *Store) readActive(ctx context.Context, options ...clientv3.OpOption) (*Active, int64, error) {
	response, err := s.client.Get(ctx, activeKey, options...)
	if err != nil {
		return nil, 0, fmt.Errorf("cannot read which controller is active: %w", err)
	}
	if len(response.Kvs) == 0 {
		return nil, 0, nil
	}
	active := &Active{}
	if err := json.Unmarshal(response.Kvs[0].Value, active); err != nil {
		return nil, 0, fmt.Errorf("cannot read which controller is active: %w", err)
	}
	return active, response.Kvs[0].ModRevision, nil
}

// ensureClaim returns the epoch that this member holds, and claims the next one if it holds none.
func (s *Store) ensureClaim(ctx context.Context) (*claim, error) {
	if !s.isLeader() {
		return nil, s.misdirected(ctx)
	}
	s.claiming.Lock()
	defer s.claiming.Unlock()
	if held := s.claim.Load(); held != nil && held.term == s.etcd.Server.Term() {
		return held, nil
	}
	held, err := s.claimNext(ctx)
	if !errors.Is(err, rpctypes.ErrNoSpace) {
		return held, err
	}
	if failure := s.reclaimForClaim(ctx); failure != nil {
		return nil, errors.Join(err, failure)
	}
	return s.claimNext(ctx)
}

func (s *Store) claimNext(ctx context.Context) (*claim, error) {
	before, seen, err := s.readActive(ctx)
	if err != nil {
		return nil, err
	}
	// etcd reports the term of the last applied entry, which is the current term only after a linearizable read.
	term := s.etcd.Server.Term()
	if !s.isLeader() {
		return nil, s.misdirected(ctx)
	}
	next := Active{Epoch: 1, Host: s.host, URL: s.url, Since: s.now().UTC()}
	if before != nil {
		next.Epoch = before.Epoch + 1
		next.Previous = before.Host
		if before.Raised {
			next.Previous = ""
		}
	}
	value, err := json.Marshal(next)
	if err != nil {
		return nil, err
	}
	response, err := s.client.Txn(ctx).If(clientv3.Compare(clientv3.ModRevision(activeKey), "=", seen)).
		Then(clientv3.OpPut(activeKey, string(value))).Commit()
	if err != nil {
		return nil, fmt.Errorf("cannot claim epoch %d: %w", next.Epoch, err)
	}
	if !response.Succeeded || !s.isLeader() || s.etcd.Server.Term() != term {
		return nil, s.misdirected(ctx)
	}
	if err := s.vault.load(ctx); err != nil {
		return nil, err
	}
	held := &claim{term: term, revision: response.Header.Revision, active: next}
	s.claim.Store(held)
	return held, nil
}

// Epoch returns the epoch in which this member's controller is the active one.
func (s *Store) Epoch(ctx context.Context) (int64, error) {
	held, err := s.ensureClaim(ctx)
	if err != nil {
		return 0, err
	}
	return held.active.Epoch, nil
}

// Supersede raises the epoch of a restored store above any that the old store can have reached. Hosts that have seen
// the restored site then reject controllers of the old one, if any still run.
//
// The backup may predate an earlier restore, and so not contain that restore's epoch. The new epoch is therefore at
// least the time in microseconds, which outruns all claims and fits a JSON number. Callers that have the old epoch
// also call [Tx.RaiseEpoch], because clocks can be wrong.
func (s *Store) Supersede(ctx context.Context) error {
	active, _, err := s.readActive(ctx)
	if err != nil {
		return err
	}
	reached := s.now().UnixMicro() - epochLeap
	if active != nil {
		reached = max(reached, active.Epoch)
	}
	if _, err := s.Update(ctx, func(tx *Tx) error { tx.RaiseEpoch(reached); return nil }); err != nil {
		return fmt.Errorf("cannot raise the epoch of the restored site: %w", err)
	}
	return s.resetLogPurge(ctx)
}

// compareClaim drops the held claim if activeKey shows that another controller has claimed the next epoch.
func (s *Store) compareClaim(held *claim, now []*mvccpb.KeyValue) {
	if held != nil && (len(now) == 0 || now[0].ModRevision != held.revision) {
		s.claim.CompareAndSwap(held, nil)
	}
}

// misdirected returns the error that redirects a write to the active controller.
func (s *Store) misdirected(ctx context.Context) error {
	if s.isStalled() {
		return errStalled
	}
	out := api.Misdirected.Errorf("cannot change the site here: another controller is active")
	active, err := s.Active(ctx)
	if err != nil {
		return err
	}
	if active != nil && active.Host != s.host && s.leader() != 0 {
		out.Controller = active.URL
		return out
	}
	out.Detail = "cannot change the site: no controller is active at this moment"
	out.Hint = "try again in a few seconds"
	return out
}

// errNoQuorum means that the cluster has no quorum for reads or writes.
var errNoQuorum = &api.Problem{
	Kind:   api.Busy,
	Detail: "cannot reach the site's records: no quorum, most controllers are unreachable",
	Hint: "hosts keep running; switch on the controllers that are off, or check their network; " +
		api.RecoverQuorumHint,
}

// awaitLeader waits briefly for a leader. Without one, linearizable reads fail too.
func (s *Store) awaitLeader(ctx context.Context) error {
	deadline := time.Now().Add(leaderWait)
	for {
		changed := s.etcd.Server.LeaderChangedNotify()
		if s.leader() != 0 {
			return nil
		}
		left := time.Until(deadline)
		if left <= 0 {
			return errNoQuorum
		}
		if !waitOrChange(ctx, changed, left) {
			return ctx.Err()
		}
	}
}
