package store

import (
	"context"
	"errors"
	"testing"

	"roost/appliance/api"
)

// opening is a member that starts without quorum.
type opening struct {
	local   chan *Store   // what Standby got
	ended   chan struct{} // the context of Standby has ended
	release chan struct{} // lets Standby return
	done    chan error    // of Open
	store   *Store        // after done
}

func openAlone(t *testing.T, config Config) *opening {
	o := &opening{
		local: make(chan *Store, 1), ended: make(chan struct{}), release: make(chan struct{}),
		done: make(chan error, 1),
	}
	config.Standby = func(ctx context.Context, local *Store) {
		o.local <- local
		<-ctx.Done()
		close(o.ended)
		<-o.release
	}
	go func() {
		var err error
		o.store, err = Open(t.Context(), config)
		o.done <- err
	}()
	return o
}

// twoVoters returns the configs of a closed store of two voters, with an encrypted secret.
func twoVoters(t *testing.T) (a, b Config) {
	v := newVotes(t)
	a = v.config(t, "a")
	b = v.config(t, "b")
	a.Unlock = unlocks("a")
	b.Unlock = unlocks("b")
	first := mustOpen(t, a)
	defer first.Close()
	until(t, func() error { return first.EnableEncryption(t.Context(), recipients{"a": turned, "b": turned}) })
	keep(t, first, "kept", "hunter")
	second := join(t, first, b)
	defer second.Close()
	until(t, func() error { return first.Promote(t.Context(), "b") })
	awaitOthers(t, a.Dir, 1)
	awaitOthers(t, b.Dir, 1)
	return a, b
}

// TestStandby starts one of two voters. It reads its encrypted copy and nothing more, even when the engine has quorum
// again; then Open returns a full member.
func TestStandby(t *testing.T) {
	t.Parallel()
	a, b := twoVoters(t)
	o := openAlone(t, a)
	local := <-o.local
	if err := local.LocalView(t.Context(), func(tx *Tx) error {
		if got := secretsOf().Get(tx, "kept"); got == nil || *got != "hunter" {
			t.Errorf("the local copy has %v", got)
		}
		return nil
	}); err != nil {
		t.Error(err)
	}

	other := mustOpen(t, b)
	defer other.Close()
	<-o.ended
	if other.IsLeader() {
		until(t, func() error { return other.Handover(t.Context(), "a") })
	}
	nothing := func(*Tx) error { return nil }
	if _, err := local.Update(t.Context(), nothing); !api.Misdirected.In(err) || local.IsLeader() {
		t.Errorf("an update before the checks of the start: %v", err)
	}
	if err := local.View(t.Context(), nothing); !api.Busy.In(err) {
		t.Errorf("a view before the checks of the start: %v", err)
	}
	close(o.release)
	if err := <-o.done; err != nil {
		t.Fatal(err)
	}
	defer o.store.Close()
	if got := kept(t, o.store, "kept"); got != "hunter" {
		t.Errorf("the full member reads %q", got)
	}
}

// TestStandbyIsRemoved: a voter stops serving its copy when the other one turns out to have removed it.
func TestStandbyIsRemoved(t *testing.T) {
	t.Parallel()
	a, b := twoVoters(t)
	if err := b.ForceNewCluster(t.Context(), func(*Tx) error { return nil }); err != nil {
		t.Fatal(err)
	}
	o := openAlone(t, a)
	close(o.release)
	<-o.local
	defer mustOpen(t, b).Close()
	if err := <-o.done; !errors.Is(err, ErrNotMember) {
		t.Errorf("when the two reach each other: %v", err)
	}
}

// TestStandbyIsSuperseded: a voter stops serving its copy when a learner has continued the site in another cluster, and
// does not serve it at a later start.
func TestStandbyIsSuperseded(t *testing.T) {
	t.Parallel()
	v := newVotes(t)
	a := v.config(t, "a")
	learner := v.config(t, "c")
	first := mustOpen(t, a)
	put(t, first, "x")
	second := join(t, first, v.config(t, "b"))
	third := join(t, first, learner)
	until(t, func() error { return first.Promote(t.Context(), "b") })
	awaitOthers(t, learner.Dir, 2)
	third.Close()
	first.Close()
	second.Close()
	if err := learner.ForceNewCluster(t.Context(), func(*Tx) error { return nil }); err != nil {
		t.Fatal(err)
	}
	o := openAlone(t, a)
	close(o.release)
	<-o.local
	successor := mustOpen(t, learner)
	if err := <-o.done; !errors.Is(err, ErrNotMember) {
		t.Errorf("when the two reach each other: %v", err)
	}
	successor.Close()
	o = openAlone(t, a)
	close(o.release)
	select {
	case <-o.local:
		t.Error("a later start serves the copy")
	case err := <-o.done:
		if !errors.Is(err, ErrNotMember) {
			t.Errorf("at a later start: %v", err)
		}
	}
}
