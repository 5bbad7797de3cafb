package store

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/etcd/client/pkg/v3/types"

	"roost/appliance/api"
)

// Member is a member of the etcd cluster.
type Member struct {
	ID        string // never reused after a removal
	Name      string // empty until the member has started once
	URL       string // peer URL
	Learner   bool   // replicates the data but does not vote
	IsLeader  bool
	Self      bool
	Reachable bool // responded to this member's probe just now
}

// Members returns this member's view of the cluster, sorted by name. It needs no quorum, and takes up to a second if a
// member is unreachable, or three if that is behind a router.
func (s *Store) Members(ctx context.Context) []Member {
	out := s.KnownMembers()
	var wait sync.WaitGroup
	for i := range out {
		if out[i].Self || s.peers == nil {
			out[i].Reachable = out[i].Self
			continue
		}
		wait.Go(func() { out[i].Reachable, _ = s.reachable(ctx, out[i].URL) })
	}
	wait.Wait()
	return out
}

// KnownMembers is like [Store.Members], but probes no member, and so leaves Reachable unset.
func (s *Store) KnownMembers() []Member {
	known := s.etcd.Server.Cluster().Members()
	out := make([]Member, len(known))
	for i, m := range known {
		out[i] = Member{
			ID: m.ID.String(), Name: m.Name, Learner: m.IsLearner,
			IsLeader: m.ID == s.leader(), Self: m.ID == s.etcd.Server.MemberID(),
		}
		if len(m.PeerURLs) > 0 {
			out[i].URL = m.PeerURLs[0]
		}
	}
	slices.SortFunc(out, func(a, b Member) int { return strings.Compare(a.Name+" "+a.ID, b.Name+" "+b.ID) })
	return out
}

// mayChange rejects membership changes unless this member is the leader. etcd would forward them to the leader, but
// they may come from a deposed controller that has not noticed yet. Its view of the members' health is stale, so the
// change could break quorum.
func (s *Store) mayChange(ctx context.Context) error { return s.CheckLeader(ctx) }

// Listens reports whether the store was opened with a [Peer], so that other members can join.
func (s *Store) Listens() bool { return s.peers != nil }

// HasWANTimers reports whether the store was opened with [Peer.Remote].
func (s *Store) HasWANTimers() bool { return s.peers != nil && len(s.peers.peer.Remote) > 0 }

// member finds a member by name or ID.
func (s *Store) member(ref string) (types.ID, error) {
	for _, m := range s.etcd.Server.Cluster().Members() {
		if ref != "" && (m.Name == ref || m.ID.String() == ref) {
			return m.ID, nil
		}
	}
	return 0, api.NotFound.Errorf("the store has no member %q", ref)
}

// AddLearner adds a learner and returns it. If a member with this name and peer URL exists, or one at this URL that
// has not started yet, it is returned unchanged. Errors of kind busy are transient: etcd accepts membership changes
// only after all members have been healthy for a few seconds.
func (s *Store) AddLearner(ctx context.Context, name, peerURL string) (Member, error) {
	if _, err := parsePeerURL(peerURL); err != nil {
		return Member{}, api.Invalid.Errorf("%v", err)
	}
	if s.peers == nil {
		return Member{}, errors.New("cannot invite a member: this one does not listen for others")
	}
	if err := s.mayChange(ctx); err != nil {
		return Member{}, err
	}
	for _, m := range s.etcd.Server.Cluster().Members() {
		here := slices.Contains(m.PeerURLs, peerURL)
		switch {
		case here && (m.Name == name || m.Name == ""):
			return Member{ID: m.ID.String(), Name: m.Name, URL: peerURL, Learner: m.IsLearner}, nil
		case here || m.Name == name:
			return Member{}, api.Conflict.Errorf(
				"cannot invite member %s at %s: member %s is there as %s at %s; remove it first",
				name, peerURL, m.ID, m.Name, strings.Join(m.PeerURLs, ", "))
		}
	}
	response, err := s.client.MemberAddAsLearner(ctx, []string{peerURL})
	if err != nil {
		return Member{}, memberError("invite member "+name, err)
	}
	return Member{ID: types.ID(response.Member.ID).String(), URL: peerURL, Learner: true}, nil
}

// Promote makes a learner a voter. Errors of kind busy are transient, as in [Store.AddLearner]: the learner may not
// have caught up yet.
func (s *Store) Promote(ctx context.Context, ref string) error {
	if err := s.mayChange(ctx); err != nil {
		return err
	}
	id, err := s.member(ref)
	if err != nil {
		return err
	}
	_, err = s.client.MemberPromote(ctx, uint64(id))
	if errors.Is(err, rpctypes.ErrMemberNotLearner) {
		return nil
	}
	return memberError("promote member "+ref, err)
}

// Remove removes a member by name or ID. That member stops with [ErrNotMember], immediately or at its next start.
func (s *Store) Remove(ctx context.Context, ref string) error {
	if err := s.mayChange(ctx); err != nil {
		return err
	}
	id, err := s.member(ref)
	if api.NotFound.In(err) {
		return nil
	}
	_, err = s.client.MemberRemove(ctx, uint64(id))
	if errors.Is(err, rpctypes.ErrMemberNotFound) {
		return nil
	}
	return memberError("remove member "+ref, err)
}

// memberError wraps the error of a membership change, and gives transient errors the kind busy.
func memberError(action string, err error) error {
	if err == nil {
		return nil
	}
	transient := []error{
		rpctypes.ErrUnhealthy, rpctypes.ErrMemberNotEnoughStarted, rpctypes.ErrMemberLearnerNotReady,
		rpctypes.ErrTooManyLearners,
	}
	if unavailable(err) || slices.ContainsFunc(transient, func(e error) bool { return errors.Is(err, e) }) {
		return api.Busy.Errorf("cannot %s yet: %v", action, err)
	}
	return fmt.Errorf("cannot %s: %w", action, err)
}

// Handover transfers leadership to the member with the given name or ID, or to any eligible voter if ref is empty. It
// returns when the switchover is complete. Updates block during the attempt, for up to one election timeout.
func (s *Store) Handover(ctx context.Context, ref string) error {
	server := s.etcd.Server
	if server.Leader() != server.MemberID() {
		return api.Conflict.Errorf("cannot hand over: this controller is not the active one")
	}
	to, err := s.Successor(ctx, ref)
	if err != nil || to.Self {
		return err
	}
	id, err := strconv.ParseUint(to.ID, 16, 64)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx,
		2*time.Duration(server.Cfg.ElectionTicks)*time.Duration(server.Cfg.TickMs)*time.Millisecond)
	defer cancel()
	if err := server.MoveLeader(ctx, uint64(server.MemberID()), id); err != nil {
		return api.Busy.Errorf("cannot hand over to %s: its store has not caught up (%v)",
			s.hostName(ctx, to.Name), err)
	}
	return nil
}

// Successor returns the member that ref identifies, or any other member if ref is empty, provided that it can become
// the leader.
func (s *Store) Successor(ctx context.Context, ref string) (Member, error) {
	refusal := api.Conflict.Errorf("cannot hand over: no other controller can take over now")
	if ref != "" {
		refusal = api.NotFound.Errorf("cannot hand over to %s: it keeps no copy of the store", s.hostName(ctx, ref))
	}
	witnesses := s.witnesses(ctx)
	for _, m := range s.Members(ctx) {
		switch {
		case ref != "" && m.Name != ref && m.ID != ref, ref == "" && m.Self:
		case witnesses[m.Name]:
			if ref != "" {
				refusal = api.Conflict.Errorf("cannot hand over to a witness: it only votes, and runs no control plane")
			}
		case m.Learner:
			refusal = api.Conflict.Errorf("cannot hand over to %s: it is a learner, not a voter",
				s.hostName(ctx, m.Name))
		case !m.Reachable:
			refusal = api.Conflict.Errorf("cannot hand over to %s: it is unreachable", s.hostName(ctx, m.Name))
		default:
			return m, nil
		}
	}
	return Member{}, refusal
}

// hostName returns the name of a member's host for error messages, or the ID if the record cannot be read.
func (s *Store) hostName(ctx context.Context, id string) string {
	var h *api.Host
	err := s.LocalView(ctx, func(tx *Tx) error {
		h = Hosts().Get(tx, id)
		return nil
	})
	if err != nil || h == nil {
		return id
	}
	return h.Name
}
