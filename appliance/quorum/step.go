package quorum

import (
	"fmt"
	"slices"
	"time"

	"roost/appliance/store"
)

const (
	fullVotes   = 3 // more only make writes slower
	maxLearners = 2 // the engine's limit

	// after which a vote that does not answer is given to a candidate, and an invitation that nobody took is withdrawn
	patience = 10 * time.Minute
)

// seat is a host that is to keep the store.
type seat struct {
	host   string
	peer   string
	anew   bool // its former member has lost its data
	silent bool // it has not answered for longer than patience
	late   bool // it was invited, and has not started for longer than patience

	witness bool // it controls nothing
}

// state is what the active controller knows.
type state struct {
	members []store.Member
	seats   []seat // in the order in which they asked
	leaves  bool   // the host of this controller has no seat
}

// action is one change of the members. At most one of its first four fields is set.
type action struct {
	yield   *store.Member // leads from now on
	remove  *store.Member
	invite  *seat
	promote []store.Member
	host    string // of the seat that it concerns; empty: none
	ask     bool   // the removed host is to ask for its place again
	why     string // why it is done, or why nothing can be
}

// step chooses the next change.
func step(s state) action {
	choices := []func() (action, bool){s.resign, s.dismiss, s.replace, s.vacate, s.shrink, s.admit, s.elect, s.spare}
	for _, choose := range choices {
		if a, found := choose(); found {
			return a
		}
	}
	return action{}
}

// resign hands over where the member that decides has no seat any more: its host was removed from the site just before
// it became the active controller. Nobody believes it, and it cannot remove itself.
func (s state) resign() (action, bool) {
	for _, m := range s.members {
		if held := s.seatOf(m); s.leaves && !m.Self && !m.Learner && m.Answers && held != nil && !held.witness {
			return action{yield: &m, why: "this host is no controller of the site any more"}, true
		}
	}
	return action{}, false
}

// dismiss removes members that have no seat any more. Nobody is added before.
func (s state) dismiss() (first action, found bool) {
	for _, m := range s.members {
		held := s.seatOf(m)
		a := action{remove: &m}
		switch {
		case m.Self:
			continue
		case held == nil:
			a.why = "its host is no controller of the site any more"
		case held.anew && m.Name != "":
			a.host, a.why = held.host, "it has lost its data"
		case held.late && m.Name == "":
			a.host, a.ask, a.why = held.host, true, "it was invited, and did not start"
		case held.witness && s.controllers() < fullVotes-1:
			a.host, a.ask, a.why = held.host, true, "one controller has no use for a witness"
		case held.witness && s.working() >= fullVotes:
			a.host, a.ask, a.why = held.host, true, "there is a third controller"
		default:
			continue
		}
		if s.safeWithout(m) {
			return a, true
		}
		if !found { // another one may have to leave before, such as one that is dead
			why := fmt.Sprintf("member %s must leave first, and the others have no majority without it", m.ID)
			first, found = action{host: a.host, why: why}, true
		}
	}
	return first, found
}

// replace takes the vote of a dead member if another host can have it.
func (s state) replace() (action, bool) {
	if s.candidates() == 0 || s.voters() < fullVotes {
		return action{}, false
	}
	for _, m := range s.members {
		if held := s.seatOf(m); held != nil && held.silent && !m.Learner && !m.Self && s.safeWithout(m) {
			return action{
				remove: &m, host: held.host, ask: true,
				why: "it does not answer, and another controller takes its vote",
			}, true
		}
	}
	return action{}, false
}

// vacate takes the place of a follower that is silent for long, where another host waits for it. Where two vote, they
// wait for a third, and either one's loss would stop the site until then.
func (s state) vacate() (action, bool) {
	wanted := len(s.members)-s.voters() >= maxLearners &&
		slices.ContainsFunc(s.seats, s.waits)
	if !wanted && s.voters() != 2 {
		return action{}, false
	}
	for _, m := range s.members {
		if held := s.seatOf(m); held != nil && held.silent && m.Learner {
			return action{remove: &m, host: held.host, ask: true, why: "it follows and does not answer"}, true
		}
	}
	return action{}, false
}

// shrink takes the second of two votes: either one's loss would stop the site, and there is no third. Its host follows.
func (s state) shrink() (action, bool) {
	if s.voters() != 2 || len(s.members) != 2 || len(s.seats) != 2 {
		return action{}, false
	}
	for _, m := range s.members {
		if !m.Self && m.Answers {
			return action{
				remove: &m, host: s.seatOf(m).host, ask: true, why: "of two controllers one votes and one follows",
			}, true
		}
	}
	return action{}, false
}

// admit invites the next host that has no member.
func (s state) admit() (action, bool) {
	for _, next := range s.seats {
		if !s.waits(next) {
			continue
		}
		if len(s.members)-s.voters() >= maxLearners {
			return action{
				host: next.host, why: fmt.Sprintf("%d others follow already, or are about to", maxLearners),
			}, !s.electable()
		}
		return action{invite: &next, host: next.host, why: "it asked to join"}, true
	}
	return action{}, false
}

// elect gives learners their votes, as many as make an odd number.
func (s state) elect() (action, bool) {
	ready := s.ready()
	if !s.electable() {
		return action{}, false
	}
	return action{promote: ready[:fullVotes-s.voters()], why: "three votes survive the loss of one"}, true
}

// spare says why a witness has no vote.
func (s state) spare() (action, bool) {
	for _, a := range s.seats {
		if a.witness && s.memberOf(a) == nil {
			return action{host: a.host, why: "a witness votes where there are two controllers"}, true
		}
	}
	return action{}, false
}

func (s state) electable() bool {
	missing := fullVotes - s.voters()
	return missing > 0 && len(s.ready()) >= missing
}

// ready are the learners that run.
func (s state) ready() (out []store.Member) {
	for _, m := range s.members {
		if m.Learner && m.Name != "" && m.Answers {
			out = append(out, m)
		}
	}
	return out
}

// candidates counts the hosts that could take a vote.
func (s state) candidates() int {
	n := len(s.ready())
	for _, next := range s.seats {
		if s.waits(next) {
			n++
		}
	}
	return n
}

// waits reports whether a host has no member and is to get one.
func (s state) waits(a seat) bool { return s.memberOf(a) == nil && (!a.witness || s.wantsWitness()) }

// controllers counts the seats of hosts that control the site.
func (s state) controllers() (n int) {
	for _, a := range s.seats {
		if !a.witness {
			n++
		}
	}
	return n
}

// working counts the controllers that answer, and vote or could.
func (s state) working() (n int) {
	for _, m := range s.members {
		if held := s.seatOf(m); m.Name != "" && m.Answers && held != nil && !held.witness {
			n++
		}
	}
	return n
}

// wantsWitness reports whether there are two controllers and no witness yet.
func (s state) wantsWitness() bool {
	return s.controllers() == fullVotes-1 && !slices.ContainsFunc(s.members, func(m store.Member) bool {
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

// safeWithout reports whether the remaining voters have a majority that answers.
func (s state) safeWithout(gone store.Member) bool {
	if gone.Learner {
		return true
	}
	voters, answer := 0, 0
	for _, m := range s.members {
		if m.Learner || m.ID == gone.ID {
			continue
		}
		voters++
		if m.Answers {
			answer++
		}
	}
	return answer > voters/2
}

// holds reports whether a member is that of a seat. One that has not started has no name yet.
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
