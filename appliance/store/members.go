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

// Member is one of those that keep the store.
type Member struct {
	ID      string // one that was removed never comes back under it
	Name    string // empty until it has started for the first time
	URL     string // for other members
	Learner bool   // it follows, and has no vote
	Leads   bool
	Self    bool
	Answers bool // at its URL, to this member, just now
}

// Members returns the members that this one knows, in the order of their names. It needs no majority, and up to a
// second where one does not answer.
func (s *Store) Members(ctx context.Context) []Member {
	known := s.etcd.Server.Cluster().Members()
	out := make([]Member, len(known))
	var wait sync.WaitGroup
	for i, m := range known {
		out[i] = Member{
			ID: m.ID.String(), Name: m.Name, Learner: m.IsLearner,
			Leads: m.ID == s.leader(), Self: m.ID == s.etcd.Server.MemberID(),
		}
		if len(m.PeerURLs) > 0 {
			out[i].URL = m.PeerURLs[0]
		}
		if out[i].Self || s.company == nil {
			out[i].Answers = out[i].Self
			continue
		}
		wait.Go(func() { out[i].Answers = s.answers(ctx, out[i].URL) })
	}
	wait.Wait()
	slices.SortFunc(out, func(a, b Member) int { return strings.Compare(a.Name+" "+a.ID, b.Name+" "+b.ID) })
	return out
}

// mayChange refuses changes of the members where this one does not lead. The engine would pass them on to the one that
// does, though they may come from a controller that was the active one and has not noticed yet: it would judge by
// members that were well then, and could take the majority away.
func (s *Store) mayChange(ctx context.Context) error { return s.Refer(ctx) }

// Listens reports whether other members can join this one: it was opened with a [Peer].
func (s *Store) Listens() bool { return s.company != nil }

// member finds one by its name or id.
func (s *Store) member(ref string) (types.ID, error) {
	for _, m := range s.etcd.Server.Cluster().Members() {
		if ref != "" && (m.Name == ref || m.ID.String() == ref) {
			return m.ID, nil
		}
	}
	return 0, api.NotFound.Errorf("the store has no member %q", ref)
}

// Invite adds a member that follows and does not vote yet, and returns it. One that is there already with this name and
// address, or has not started yet at this address, is returned as it is. Errors of kind busy pass by themselves: the
// engine changes its members only when they have been well for some seconds.
func (s *Store) Invite(ctx context.Context, name, peerURL string) (Member, error) {
	if _, err := parsePeerURL(peerURL); err != nil {
		return Member{}, api.Invalid.Errorf("%v", err)
	}
	if s.company == nil {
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
	answer, err := s.client.MemberAddAsLearner(ctx, []string{peerURL})
	if err != nil {
		return Member{}, memberError("invite member "+name, err)
	}
	return Member{ID: types.ID(answer.Member.ID).String(), URL: peerURL, Learner: true}, nil
}

// Promote gives a member that follows its vote. Errors of kind busy pass by themselves, as those of [Store.Invite] do:
// it may not have caught up yet.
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
	return memberError("give a vote to member "+ref, err)
}

// Remove removes a member by its name or id. It stops at once, or when it starts the next time, and says [ErrLeft].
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

// memberError says which errors of a change of members pass by themselves.
func memberError(what string, err error) error {
	if err == nil {
		return nil
	}
	passing := []error{
		rpctypes.ErrUnhealthy, rpctypes.ErrMemberNotEnoughStarted, rpctypes.ErrMemberLearnerNotReady,
		rpctypes.ErrTooManyLearners,
	}
	if unavailable(err) || slices.ContainsFunc(passing, func(e error) bool { return errors.Is(err, e) }) {
		return api.Busy.Errorf("cannot %s yet: %v", what, err)
	}
	return fmt.Errorf("cannot %s: %w", what, err)
}

// Handover has another member lead, by its name or id; without one, whichever follows. It returns when that one leads.
// While it tries, for up to an election, no update goes through.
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
		return api.Busy.Errorf("cannot hand over to %s: its store does not keep up with this one (%v)", to.Name, err)
	}
	return nil
}

// Successor returns the member that ref names, or any, if it can lead.
func (s *Store) Successor(ctx context.Context, ref string) (Member, error) {
	why := api.Conflict.Errorf("cannot hand over: no other controller can take over now")
	if ref != "" {
		why = api.NotFound.Errorf("cannot hand over to %s: it keeps no copy of the store", ref)
	}
	witnesses := s.witnesses(ctx)
	for _, m := range s.Members(ctx) {
		switch {
		case ref != "" && m.Name != ref && m.ID != ref, ref == "" && m.Self:
		case witnesses[m.Name]:
			if ref != "" {
				why = api.Conflict.Errorf("cannot hand over to a witness: it votes, and controls nothing")
			}
		case m.Learner:
			why = api.Conflict.Errorf("cannot hand over to %s: its copy of the store has no vote yet", m.Name)
		case !m.Answers:
			why = api.Conflict.Errorf("cannot hand over to %s: its store does not answer", m.Name)
		default:
			return m, nil
		}
	}
	return Member{}, why
}
