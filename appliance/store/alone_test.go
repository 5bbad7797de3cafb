package store

import (
	"errors"
	"testing"

	"roost/appliance/api"
)

// refusal returns why a member does not become the only one.
func refusal(t *testing.T, config Config) error {
	t.Helper()
	v, err := config.survivor(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return v.refuses()
}

// alone makes a member the only one, opens it and checks what must hold then.
func alone(t *testing.T, config Config, records int, epoch int64) *Store {
	t.Helper()
	settled := func(tx *Tx) error { Hosts().Put(tx, &api.Host{Schema: 1, ID: "settled"}); return nil }
	if err := config.Survive(t.Context(), settled); err != nil {
		t.Fatal(err)
	}
	config.Existing = true
	s := mustOpen(t, config)
	if n := hosts(t, s); n != records+1 {
		t.Errorf("%d hosts, want %d and the settled one", n, records)
	}
	put(t, s, "alone")
	if now, err := s.Epoch(t.Context()); err != nil || now < epoch+leap {
		t.Errorf("epoch %d after %d, %v", now, epoch, err)
	}
	if members := s.Members(t.Context()); len(members) != 1 || members[0].Learner || !members[0].Leads {
		t.Errorf("members %+v", members)
	}
	if _, others, err := MemberIn(config.Dir); err != nil || len(others) > 0 {
		t.Errorf("others %v, %v", others, err)
	}
	return s
}

// TestSurvivorGoesOnAlone loses two of three voters for good. The third one refuses to go on alone while it runs and
// while the others have a majority; then it keeps all records, and takes in new members. A lost one that comes back is
// told so.
func TestSurvivorGoesOnAlone(t *testing.T) {
	t.Parallel()
	v := newVotes(t)
	all, configs := three(t, v)
	put(t, all[0], "x")
	put(t, all[0], "y")
	epoch, err := all[0].Epoch(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	awaitOthers(t, configs[0].Dir, 2)
	if err := configs[0].Survive(t.Context(), nil); !api.Busy.In(err) {
		t.Errorf("while it is open: %v", err)
	}
	all[0].Close()
	if err := configs[0].Survive(t.Context(), nil); !api.Conflict.In(err) {
		t.Errorf("while the others answer: %v", err)
	}
	all[1].Close()
	if err := refusal(t, configs[0]); !api.Conflict.In(err) {
		t.Errorf("while one other answers, which makes two of three: %v", err)
	}
	all[2].Close()

	s := alone(t, configs[0], 2, epoch)
	defer s.Close()
	if _, err := Open(t.Context(), configs[1]); !errors.Is(err, ErrLeft) {
		t.Errorf("a lost member that comes back: %v", err)
	}
	next := join(t, s, v.config(t, "d"))
	defer next.Close()
	if n := hosts(t, next); n != 4 {
		t.Errorf("a new member shows %d hosts, want 4", n)
	}
}

// TestFollowerGoesOnAlone loses the only voter. The member that followed it goes on with its copy.
func TestFollowerGoesOnAlone(t *testing.T) {
	t.Parallel()
	v := newVotes(t)
	configs := []Config{v.config(t, "a"), v.config(t, "b")}
	voter := mustOpen(t, configs[0])
	follower := join(t, voter, configs[1])
	put(t, voter, "x")
	if n := hosts(t, follower); n != 1 {
		t.Fatalf("%d hosts, want 1", n)
	}
	epoch, err := voter.Epoch(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	follower.Close()
	if err := refusal(t, configs[1]); !api.Conflict.In(err) {
		t.Errorf("while the voter answers: %v", err)
	}
	voter.Close()
	s := alone(t, configs[1], 1, epoch)
	s.Close()
	if err := refusal(t, configs[1]); !api.Conflict.In(err) {
		t.Errorf("a second time: %v", err)
	}
}
