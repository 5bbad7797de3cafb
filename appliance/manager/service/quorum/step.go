package quorum

import (
	"fmt"
	"slices"
	"time"

	"roost/appliance/store"
)

const (
	fullVoters  = 3 // more voters only make writes slower
	maxLearners = 2 // etcd's limit, as configured in package store

	// memberTimeout is the time after which an unreachable voter is replaced by a candidate, and a learner that never
	// started is removed.
	memberTimeout = 10 * time.Minute
)

// seat is a host that should be a member of the cluster.
type seat struct {
	host         string
	peer         string
	dataLost     bool // its previous member has lost its data
	unreachable  bool // unreachable for longer than memberTimeout
	neverStarted bool // added, but not started within memberTimeout
	networkTrial bool // the host may still roll its network back, and lose the member's address

	witness bool // the host votes, but runs no control plane
}

// state is the active controller's view of the cluster.
type state struct {
	members     []store.Member
	seats       []seat // seats in the order of their requests
	selfRemoved bool   // this controller's host has no seat
}

// action is one membership change. At most one of its first four fields is set.
type action struct {
	transferTo *store.Member // the new leader
	remove     *store.Member
	invite     *seat
	promote    []store.Member
	host       string // the host whose seat is affected, if any
	rejoin     bool   // the removed host must request to join again
	reason     string // why the change is made, or why none is possible
}

// step chooses the next change.
func step(s state) action {
	choices := []func() (action, bool){
		s.resign, s.removeObsolete, s.replace, s.evictLearner, s.shrink, s.admit, s.promote, s.spare,
	}
	for _, choose := range choices {
		if a, found := choose(); found {
			return a
		}
	}
	return action{}
}

// resign transfers leadership if the leader has no seat, because its host was removed from the site just before it
// became active. Hosts no longer trust it, and it cannot remove itself.
func (s state) resign() (action, bool) {
	for _, m := range s.members {
		if held := s.seatOf(m); s.selfRemoved && !m.Self && !m.Learner && m.Reachable && held != nil && !held.witness {
			return action{transferTo: &m, reason: "this host is no longer a controller of the site"}, true
		}
	}
	return action{}, false
}

// removeObsolete removes members that should no longer be in the cluster. It precedes all additions.
func (s state) removeObsolete() (first action, found bool) {
	for _, m := range s.members {
		held := s.seatOf(m)
		a := action{remove: &m}
		switch {
		case m.Self:
			continue
		case held == nil:
			a.reason = "its host is no longer a controller of the site"
		case held.dataLost && m.Name != "":
			a.host = held.host
			a.reason = "it has lost its data"
		case held.neverStarted && m.Name == "":
			a.host = held.host
			a.rejoin = true
			a.reason = "it was invited, and did not start"
		case held.witness && s.controllers() < fullVoters-1:
			a.host = held.host
			a.rejoin = true
			a.reason = "one controller has no use for a witness"
		case held.witness && s.working() >= fullVoters:
			a.host = held.host
			a.rejoin = true
			a.reason = "there is a third controller"
		default:
			continue
		}
		if s.safeWithout(m) {
			return a, true
		}
		if !found { // another member, such as a dead one, may have to be removed first
			reason := fmt.Sprintf("member %s must leave first, and the others have no quorum without it", m.ID)
			first = action{host: a.host, reason: reason}
			found = true
		}
	}
	return first, found
}

// replace removes a dead voter if another host can take over its vote.
func (s state) replace() (action, bool) {
	if s.candidates() == 0 || s.voters() < fullVoters {
		return action{}, false
	}
	for _, m := range s.members {
		if held := s.seatOf(m); held != nil && held.unreachable && !m.Learner && !m.Self && s.safeWithout(m) {
			return action{
				remove: &m, host: held.host, rejoin: true,
				reason: "it is unreachable, and another controller takes its vote",
			}, true
		}
	}
	return action{}, false
}

// evictLearner removes a learner that has been unreachable for too long, if another host is waiting to join. It also
// does so with two voters: they are waiting for a third, and the loss of either would break quorum until then.
func (s state) evictLearner() (action, bool) {
	wanted := len(s.members)-s.voters() >= maxLearners &&
		slices.ContainsFunc(s.seats, s.waits)
	if !wanted && s.voters() != 2 {
		return action{}, false
	}
	for _, m := range s.members {
		if held := s.seatOf(m); held != nil && held.unreachable && m.Learner {
			return action{remove: &m, host: held.host, rejoin: true, reason: "it is a learner and unreachable"}, true
		}
	}
	return action{}, false
}

// shrink removes the second of two voters if there is no third, because the loss of either would break quorum. Its
// host rejoins as a learner.
func (s state) shrink() (action, bool) {
	if s.voters() != 2 || len(s.members) != 2 || len(s.seats) != 2 {
		return action{}, false
	}
	for _, m := range s.members {
		if !m.Self && m.Reachable {
			return action{
				remove: &m, host: s.seatOf(m).host, rejoin: true, reason: "with two controllers, one is a learner",
			}, true
		}
	}
	return action{}, false
}

// admit adds the next waiting host as a learner.
func (s state) admit() (action, bool) {
	for _, next := range s.seats {
		if !s.waits(next) {
			continue
		}
		if len(s.members)-s.voters() >= maxLearners {
			return action{
				host: next.host, reason: fmt.Sprintf("the cluster already has %d learners", maxLearners),
			}, !s.canPromote()
		}
		return action{invite: &next, host: next.host, reason: "it asked to join"}, true
	}
	return action{}, false
}

// promote promotes learners, if that yields the full, odd number of voters.
func (s state) promote() (action, bool) {
	ready := s.ready()
	if !s.canPromote() {
		return action{}, false
	}
	for _, m := range ready { // with two voters, a third is never worse
		if held := s.seatOf(m); s.voters() == 1 && held != nil && held.networkTrial {
			return action{host: held.host, reason: "its network is still on trial"}, true
		}
	}
	return action{promote: ready[:fullVoters-s.voters()], reason: "three voters tolerate the loss of one"}, true
}

// spare explains why a witness is not a voter.
func (s state) spare() (action, bool) {
	for _, a := range s.seats {
		if a.witness && s.memberOf(a) == nil {
			return action{host: a.host, reason: "a witness votes where there are two controllers"}, true
		}
	}
	return action{}, false
}

func (s state) canPromote() bool {
	missing := fullVoters - s.voters()
	return missing > 0 && len(s.ready()) >= missing
}

// ready returns the learners that are running.
func (s state) ready() (out []store.Member) {
	for _, m := range s.members {
		if m.Learner && m.Name != "" && m.Reachable {
			out = append(out, m)
		}
	}
	return out
}

// candidates counts the hosts that could become voters.
func (s state) candidates() int {
	n := len(s.ready())
	for _, next := range s.seats {
		if s.waits(next) {
			n++
		}
	}
	return n
}

// waits reports whether a host has no member and should get one.
func (s state) waits(a seat) bool { return s.memberOf(a) == nil && (!a.witness || s.wantsWitness()) }

// controllers counts the seats of controllers.
func (s state) controllers() (n int) {
	for _, a := range s.seats {
		if !a.witness {
			n++
		}
	}
	return n
}

// working counts the reachable controllers, whether voters or learners.
func (s state) working() (n int) {
	for _, m := range s.members {
		if held := s.seatOf(m); m.Name != "" && m.Reachable && held != nil && !held.witness {
			n++
		}
	}
	return n
}

// wantsWitness reports whether there are two controllers and no witness yet.
func (s state) wantsWitness() bool {
	return s.controllers() == fullVoters-1 && !slices.ContainsFunc(s.members, func(m store.Member) bool {
		held := s.seatOf(m)
		return held != nil && held.witness
	})
}

func (s state) voters() (n int) {
	for _, m := range s.members {
		if !m.Learner {
			n++
		}
	}
	return n
}

// safeWithout reports whether the remaining voters would have quorum.
func (s state) safeWithout(gone store.Member) bool {
	isGone := func(m store.Member) bool { return m.ID == gone.ID }
	return gone.Learner || hasQuorum(slices.DeleteFunc(slices.Clone(s.members), isGone))
}

// hasQuorum reports whether most voters are reachable.
func hasQuorum(members []store.Member) bool {
	voters := 0
	reachable := 0
	for _, m := range members {
		if m.Learner {
			continue
		}
		voters++
		if m.Reachable {
			reachable++
		}
	}
	return reachable > voters/2
}

// holds reports whether a member belongs to a seat. A member that has not started has no name yet.
func (a seat) holds(m store.Member) bool { return m.Name == a.host || m.Name == "" && m.URL == a.peer }

func (s state) seatOf(m store.Member) *seat {
	for _, a := range s.seats {
		if a.holds(m) {
			return &a
		}
	}
	return nil
}

func (s state) memberOf(a seat) *store.Member {
	for _, m := range s.members {
		if a.holds(m) {
			return &m
		}
	}
	return nil
}
