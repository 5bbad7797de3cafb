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
)

// activeKey holds the [Active] of the site. It lies outside the objects, so the release before passes over it.
const activeKey = "/roost/active"

// Active says which controller writes. Every change of the store is refused once another one has claimed the next
// epoch.
type Active struct {
	Epoch int64     `json:"epoch"`
	Host  string    `json:"host"` // its id
	URL   string    `json:"url"`  // of its API
	Since time.Time `json:"since"`

	Previous string `json:"previous,omitempty"` // Host of the epoch before; earlier releases leave it out
	Raised   bool   `json:"raised,omitempty"`   // by [Tx.RaiseEpoch]: the next epoch takes over from nobody
}

// claim is an epoch that this member holds.
type claim struct {
	term     uint64 // of the engine's leadership in which it was claimed
	revision int64  // of activeKey then
	active   Active
}

// glance is how often this member makes sure that it leads: the engine tells of a new leader, not of one that is lost.
const glance = 200 * time.Millisecond

// leaderless is how long a request waits for the members to elect a leader.
const leaderless = 2 * time.Second

// Lead calls f whenever this member leads the store and has claimed an epoch for it. The context of f ends when the
// member leads no more; f then returns soon. Lead returns when ctx ends.
func (s *Store) Lead(ctx context.Context, f func(context.Context, Active)) {
	for ctx.Err() == nil {
		changed := s.etcd.Server.LeaderChangedNotify()
		if s.leads() {
			_, _, err := s.readActive(ctx) // after it the engine's term is that of this leadership, not of one before
			var held *claim
			if err == nil {
				held, err = s.hold(ctx)
			}
			if err != nil {
				s.log.Warn("cannot become the active controller for now", "error", err)
				pause(ctx, changed, time.Second)
				continue
			}
			s.lead(ctx, changed, held, f)
			continue
		}
		pause(ctx, changed, time.Minute)
	}
}

func (s *Store) lead(ctx context.Context, changed <-chan struct{}, held *claim, f func(context.Context, Active)) {
	ctx, stop := context.WithCancel(context.WithValue(ctx, claimOf{}, held))
	defer stop()
	go func() {
		defer stop()
		for s.leads() && s.etcd.Server.Term() == held.term && s.claim.Load() == held {
			if !pause(ctx, changed, glance) {
				return
			}
			changed = s.etcd.Server.LeaderChangedNotify()
		}
	}()
	f(ctx, held.active)
	<-ctx.Done() // f may end early, and is not called twice in one epoch
}

// claimOf is the key of the claim in contexts that [Store.Lead] hands out.
type claimOf struct{}

// former returns an error where ctx is that of an epoch before the one held now. Who acts in it does not know yet that
// others may have acted since.
func (s *Store) former(ctx context.Context, held *claim) error {
	if began, ok := ctx.Value(claimOf{}).(*claim); ok && began != held {
		return api.Misdirected.Errorf("cannot change the site in epoch %d: it is over", began.active.Epoch)
	}
	return nil
}

// pause waits for a change of the leader, or as long as it says. It returns false when ctx ended.
func pause(ctx context.Context, changed <-chan struct{}, most time.Duration) bool {
	timer := time.NewTimer(most)
	defer timer.Stop()
	select {
	case <-changed:
	case <-timer.C:
	case <-ctx.Done():
		return false
	}
	return true
}

func (s *Store) leads() bool { return s.leader() == s.etcd.Server.MemberID() }

// Leads reports whether this member leads the store, so that its controller is the active one.
func (s *Store) Leads() bool { return s.leads() }

// Refer returns nil where this member leads, else the problem that says which controller takes the request.
func (s *Store) Refer(ctx context.Context) error {
	if s.leads() {
		return nil
	}
	return s.misdirected(ctx)
}

// errDeaf ends a watch of a member that knows no leader: nothing would come, and nothing would say so.
var errDeaf = api.Busy.Errorf("cannot watch here: this controller has lost the others")

const deaf = 5 * time.Second

// listen ends ctx when this member has known no leader for a while.
func (s *Store) listen(ctx context.Context, end context.CancelCauseFunc) {
	for {
		changed, wait := s.etcd.Server.LeaderChangedNotify(), time.Second
		leaderless := s.leader() == 0
		if leaderless {
			wait = deaf
		}
		began := time.Now()
		if !pause(ctx, changed, wait) {
			return
		}
		if leaderless && s.leader() == 0 && time.Since(began) >= deaf {
			end(errDeaf)
			return
		}
	}
}

// Active returns who is the active controller; nil when none has claimed an epoch yet.
func (s *Store) Active(ctx context.Context) (*Active, error) {
	active, _, err := s.readActive(ctx, clientv3.WithSerializable())
	return active, err
}

func (s *Store) readActive(ctx context.Context, options ...clientv3.OpOption) (*Active, int64, error) {
	answer, err := s.client.Get(ctx, activeKey, options...)
	if err != nil {
		return nil, 0, fmt.Errorf("cannot read which controller is active: %w", err)
	}
	if len(answer.Kvs) == 0 {
		return nil, 0, nil
	}
	active := &Active{}
	if err := json.Unmarshal(answer.Kvs[0].Value, active); err != nil {
		return nil, 0, fmt.Errorf("cannot read which controller is active: %w", err)
	}
	return active, answer.Kvs[0].ModRevision, nil
}

// hold returns the epoch that this member holds, and claims the next one where it holds none.
func (s *Store) hold(ctx context.Context) (*claim, error) {
	if !s.leads() {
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
	if failure := s.roomForClaim(ctx); failure != nil {
		return nil, errors.Join(err, failure)
	}
	return s.claimNext(ctx)
}

func (s *Store) claimNext(ctx context.Context) (*claim, error) {
	before, seen, err := s.readActive(ctx)
	if err != nil {
		return nil, err
	}
	// The engine tells the term of what it applied last. That is the present one only after such a read.
	term := s.etcd.Server.Term()
	if !s.leads() {
		return nil, s.misdirected(ctx)
	}
	next := Active{Epoch: 1, Host: s.host, URL: s.url, Since: s.now().UTC()}
	if before != nil {
		next.Epoch, next.Previous = before.Epoch+1, before.Host
		if before.Raised {
			next.Previous = ""
		}
	}
	value, err := json.Marshal(next)
	if err != nil {
		return nil, err
	}
	answer, err := s.client.Txn(ctx).If(clientv3.Compare(clientv3.ModRevision(activeKey), "=", seen)).
		Then(clientv3.OpPut(activeKey, string(value))).Commit()
	if err != nil {
		return nil, fmt.Errorf("cannot claim epoch %d: %w", next.Epoch, err)
	}
	if !answer.Succeeded || !s.leads() || s.etcd.Server.Term() != term {
		return nil, s.misdirected(ctx)
	}
	if err := s.vault.load(ctx); err != nil {
		return nil, err
	}
	held := &claim{term: term, revision: answer.Header.Revision, active: next}
	s.claim.Store(held)
	return held, nil
}

// Epoch returns the epoch in which this member's controller is the active one.
func (s *Store) Epoch(ctx context.Context) (int64, error) {
	held, err := s.hold(ctx)
	if err != nil {
		return 0, err
	}
	return held.active.Epoch, nil
}

// leap is far more than the epochs that a site claims between two backups.
const leap = 1_000_000

// Supersede raises the epoch of a restored store above all that the former one can have reached: hosts that heard of
// the restored site do not obey a controller of the former one, should it still run.
//
// The backup may be older than an earlier restore, whose epoch it does not know. So the epoch is at least the time in
// microseconds, which outruns all claims and fits a JSON number. Callers that know the former epoch also call
// [Tx.RaiseEpoch], because clocks can be wrong.
func (s *Store) Supersede(ctx context.Context) error {
	active, _, err := s.readActive(ctx)
	if err != nil {
		return err
	}
	reached := s.now().UnixMicro() - leap
	if active != nil {
		reached = max(reached, active.Epoch)
	}
	if _, err := s.Update(ctx, func(tx *Tx) error { tx.RaiseEpoch(reached); return nil }); err != nil {
		return fmt.Errorf("cannot raise the epoch of the restored site: %w", err)
	}
	return s.renewLog(ctx)
}

// compareClaim forgets an epoch when the key shows that another controller has claimed the next.
func (s *Store) compareClaim(held *claim, now []*mvccpb.KeyValue) {
	if held != nil && (len(now) == 0 || now[0].ModRevision != held.revision) {
		s.claim.CompareAndSwap(held, nil)
	}
}

// misdirected says which controller takes changes instead of this one.
func (s *Store) misdirected(ctx context.Context) error {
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

// errAway says that there is no majority to read or write with.
var errAway = &api.Problem{
	Kind:   api.Busy,
	Detail: "cannot reach the site's records: most of its controllers are away",
	Hint:   "hosts go on as they are; switch on the controllers that are off, or see to their network",
}

// quorate waits for a leader, for a short time: without one nothing can be read either.
func (s *Store) quorate(ctx context.Context) error {
	deadline := time.Now().Add(leaderless)
	for {
		changed := s.etcd.Server.LeaderChangedNotify()
		if s.leader() != 0 {
			return nil
		}
		left := time.Until(deadline)
		if left <= 0 {
			return errAway
		}
		if !pause(ctx, changed, left) {
			return ctx.Err()
		}
	}
}
