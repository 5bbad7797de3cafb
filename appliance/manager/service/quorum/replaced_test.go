package quorum

import (
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/appliance/store"
)

// TestReplacedControllerReturns has another controller take the vote of one that is away for long. When that one comes
// back, it puts its data away and follows. The wrong clock of another controller does not make the time shorter.
func TestReplacedControllerReturns(t *testing.T) {
	t.Parallel()
	all := newSite(t, "a", "b", "c")
	a := all[0]
	b := all[1]
	d := newControllers(t, "d")[0]
	var passed atomic.Int64
	a.votes.config.Now = func() time.Time { return time.Now().Add(time.Duration(passed.Load())) }
	former := memberOf(t, a, "b")
	b.store.Close()
	b.store = nil
	change(t, a.store, func(tx *store.Tx) {
		store.Hosts().Put(tx, &api.Host{Schema: 1, ID: "d", Name: "host-d", Personality: "controller"})
		v := store.Votes().Get(tx, "b")
		v.UnreachableSince = tx.Now().AddDate(-1, 0, 0) // as another controller noted it a moment ago
		store.Votes().PutAs(tx, "b", v)
	})
	if place, err := a.votes.Join(t.Context(), "d", &api.MemberRequest{Schema: 1}, d.address); place != nil ||
		err != nil {
		t.Errorf("while b has its vote: %v, %v", place, err)
	}
	if is := memberOf(t, a, "b"); is != former {
		t.Errorf("after some seconds, b is member %s, and was %s", is, former)
	}

	passed.Store(int64(memberTimeout + time.Minute))
	d.join(t, a)
	defer func() { d.store.Close() }()
	settle(t, a, "host-a voter, host-c voter, host-d voter")
	if err := b.open(t.Context()); !errors.Is(err, store.ErrNotMember) {
		t.Fatalf("b comes back: %v", err)
	}
	if err := store.MoveAside(b.config.Dir, time.Now()); err != nil {
		t.Fatal(err)
	}
	b.join(t, a)
	settle(t, a, "host-a voter, host-b learner, host-c voter, host-d voter")
}

// TestReplacementAtTheSameAddress has a new controller ask for a place from the address of one that was just removed.
func TestReplacementAtTheSameAddress(t *testing.T) {
	t.Parallel()
	all := newSite(t, "a")
	a := all[0]
	change(t, a.store, func(tx *store.Tx) {
		store.Votes().PutAs(tx, "b",
			&api.Member{Schema: 1, Host: "b", Name: "host-b", Peer: "https://127.0.0.9:" + peerPort})
		store.Hosts().Put(tx, &api.Host{Schema: 1, ID: "c", Name: "host-c", Personality: "controller"})
	})
	_, request, err := certificate.NewRequest()
	if err != nil {
		t.Fatal(err)
	}
	await(t, func() error {
		place, err := a.votes.Join(t.Context(), "c", &api.MemberRequest{Schema: 1, Request: request}, "127.0.0.9")
		if api.Conflict.In(err) {
			t.Fatal(err)
		}
		if err == nil && place == nil {
			err = errors.New("there is no place yet")
		}
		return err
	})
}
