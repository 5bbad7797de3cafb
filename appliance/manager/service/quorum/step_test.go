package quorum

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/store"
)

// parse reads members and seats as words: a member is its host's name with marks, * for the one that decides, ~ for a
// learner, ! for one that does not answer, ? for one that has not started; a seat is a host's name with marks, + for
// one that lost its data, ! for one that is silent for long, ? for one that was invited long ago, # for one whose
// network is on trial. The host w is a witness.
func parse(members, seats string) (s state) {
	at := func(host string) string { return "https://" + host + ":7444" }
	for _, word := range strings.Fields(members) {
		host := strings.Trim(word, "*~!?")
		m := store.Member{
			ID: "id-" + host, Name: host, URL: at(host), Self: strings.Contains(word, "*"),
			Learner: strings.ContainsAny(word, "~?"), Reachable: !strings.ContainsAny(word, "!?"),
		}
		if strings.Contains(word, "?") {
			m.Name = ""
		}
		s.members = append(s.members, m)
	}
	for _, word := range strings.Fields(seats) {
		host := strings.Trim(word, "+!?#")
		s.seats = append(s.seats, seat{
			host: host, peer: at(host), dataLost: strings.Contains(word, "+"),
			networkTrial: strings.Contains(word, "#"),
			unreachable:  strings.Contains(word, "!"), neverStarted: strings.Contains(word, "?"), witness: host == "w",
		})
	}
	for _, m := range s.members {
		s.selfRemoved = s.selfRemoved || m.Self && s.seatOf(m) == nil
	}
	return s
}

func (a action) String() string {
	switch {
	case a.transferTo != nil:
		return "hand over to " + a.transferTo.Name
	case a.remove != nil:
		return "remove " + strings.TrimPrefix(a.remove.ID, "id-")
	case a.invite != nil:
		return "invite " + a.invite.host
	case a.promote != nil:
		out := "promote"
		for _, m := range a.promote {
			out += " " + m.Name
		}
		return out
	case a.reason != "":
		return "wait"
	}
	return "nothing"
}

func TestStep(t *testing.T) {
	for _, test := range []struct{ members, seats, want string }{
		// growing
		{"a*", "a", "nothing"},
		{"a*", "a b", "invite b"},
		{"a* b?", "a b", "nothing"},
		{"a* b~", "a b", "nothing"}, // two votes would stop with either
		{"a* b~", "a b c", "invite c"},
		{"a* b~ c?", "a b c", "nothing"},
		{"a* b~ c~!", "a b c", "nothing"},
		{"a* b~ c~", "a b c", "promote b c"},
		{"a* b c~", "a b c", "promote c"}, // stopped between the two
		{"a* b c", "a b c", "nothing"},
		{"a* b c", "a b c d", "invite d"}, // a fourth follows
		{"a* b c d~", "a b c d", "nothing"},
		{"a* b~ c~", "a b c d", "promote b c"},
		{"a* b~ c?", "a b c d", "wait"},
		{"a* b~ c~", "a b c#", "wait"},
		{"a* b c~", "a b c#", "promote c"},
		// leaving
		{"a* b c", "a b", "remove c"},
		{"a* b c!", "a b", "remove c"},
		{"a* b! c", "a b", "wait"}, // a alone has no majority with b
		{"a* b c!", "a b d", "remove c"},
		{"a* b", "a b d", "invite d"},
		{"a* b", "a b", "remove b"}, // and it follows
		{"a* b!", "a b", "nothing"},
		{"a* b~", "a", "remove b"},
		{"a* b?", "a", "remove b"},
		{"a* b c!", "a", "remove c"},         // b is needed for it
		{"a* b! c", "b c", "hand over to c"}, // a was removed from the site, and leads
		{"a* b~", "b", "nothing"},
		// lost data
		{"a* b c!", "a b c+", "remove c"},
		{"a* b~!", "a b+", "remove b"},
		{"a* b?", "a b+", "nothing"}, // it is invited anew
		{"a* b! c!", "a b c+", "wait"},
		// a vote that is away for long
		{"a* b c!", "a b c!", "nothing"},
		{"a* b c! d~", "a b c d", "nothing"},
		{"a* b c! d~", "a b c! d", "remove c"},
		{"a* b c!", "a b c! d", "remove c"},
		{"a* b?", "a b?", "remove b"},
		// a follower that is away for long
		{"a* b~!", "a b!", "nothing"},
		{"a* b~! c~", "a b! c d", "remove b"},
		{"a* b~! c~", "a b c d", "wait"},
		{"a* b c d~! e~!", "a b c d! e!", "nothing"},
		{"a* b c d~! e~!", "a b c d! e! f", "remove d"},
		{"a* b c~!", "a b c", "nothing"},
		{"a* b c~!", "a b c!", "remove c"}, // then b follows, and the site goes on without it
		// with a witness
		{"a*", "a w", "wait"},
		{"a* w?", "a w", "remove w"},
		{"a* b~", "a b w", "invite w"},
		{"a* b~ w~", "a b w", "promote b w"},
		{"a* b w", "a b w", "nothing"},
		{"a* b w!", "a b w!", "nothing"},
		{"a* b! w", "a w", "remove b"},
		{"a* b w", "a w", "remove b"},
		{"a* w", "a w", "remove w"},
		{"a* b! w", "b w", "wait"}, // it does not hand over to a witness
		{"a* b w", "a b c w", "invite c"},
		{"a* b w c~!", "a b c w", "nothing"},
		{"a* b w c~", "a b c w", "remove w"}, // the third controller takes its vote
		{"a* b c~", "a b c w", "promote c"},
		{"a* b c", "a b c w", "wait"},
		{"a* b! w c~", "a b! c w", "remove b"},
		{"a* b", "a b w", "invite w"},
	} {
		if got := fmt.Sprint(step(parse(test.members, test.seats))); got != test.want {
			t.Errorf("members %s, seats %s: %s, want %s", test.members, test.seats, got, test.want)
		}
	}
}

// TestStepEnds follows the decisions from every state of up to four hosts until nothing is left to do. Between them the
// members that answer keep a majority.
func TestStepEnds(t *testing.T) {
	marks := []string{"-", "", "!", "~", "~!", "?"}
	for n := range 2 * 6 * 6 * 6 * 8 {
		members := "a*"
		seats := "a"
		last := "d"
		if n >= 6*6*6*8 {
			last = "w"
		}
		for i, host := range []string{"b", "c", last} {
			if mark := marks[n/8/[]int{1, 6, 36}[i]%6]; mark != "-" {
				members += " " + host + mark
			}
			if n>>i&1 == 1 {
				seats += " " + host
			}
		}
		s := parse(members, seats)
		if !quorate(s) || len(s.members)-s.voters() > maxLearners {
			continue
		}
		for round := 0; ; round++ {
			a := step(s)
			if a.remove == nil && a.invite == nil && a.promote == nil {
				break
			}
			s = apply(s, a)
			if !quorate(s) || round > 12 {
				t.Fatalf("members %s, seats %s: after %d steps, %s leads to %+v", members, seats, round, a, s)
			}
		}
	}
}

func quorate(s state) bool {
	answer := 0
	for _, m := range s.members {
		if !m.Learner && m.Reachable {
			answer++
		}
	}
	return answer > s.voters()/2
}

// apply does what an action says. Who is invited starts and follows.
func apply(s state, a action) (next state) {
	for _, m := range s.members {
		if a.remove != nil && a.remove.ID == m.ID {
			continue
		}
		for _, p := range a.promote {
			m.Learner = m.Learner && p.ID != m.ID
		}
		next.members = append(next.members, m)
	}
	if a.invite != nil {
		next.members = append(next.members, store.Member{
			ID: "id-" + a.invite.host, Name: a.invite.host, URL: a.invite.peer, Learner: true, Reachable: true,
		})
	}
	for _, held := range s.seats {
		if !a.rejoin || held.host != a.host {
			next.seats = append(next.seats, held)
		}
	}
	return next
}

// TestSilenceAfterWrongClock has a member that does not answer since a time that is yet to come. It is not waited for
// until then.
func TestSilenceAfterWrongClock(t *testing.T) {
	now := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	late := now.AddDate(10, 0, 0)
	v := api.Member{Host: "b", State: api.Voter, Since: late, UnreachableSince: late}
	v = observe(v, parse("a* b!", "").members, now)
	if !v.UnreachableSince.Equal(now) || !v.Since.Equal(now) {
		t.Errorf("it is silent since %s, and votes since %s", v.UnreachableSince, v.Since)
	}
}
