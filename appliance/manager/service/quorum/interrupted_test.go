package quorum

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/appliance/store"
	"roost/images/sleep"
)

// town is a site whose controllers live as those on machines do, and end after changes of its members: one after each.
type town struct {
	t   *testing.T
	all []*resident

	mu   sync.Mutex // guards the fields below
	seen map[string]bool
	last int // who ended last
}

// resident is a controller that asks for a place, keeps the store, and starts again whenever it ends.
type resident struct {
	town  *town
	place controller // how its store is opened

	mu  sync.RWMutex // guards the fields below, and keeps the store open
	now *controller  // nil: it does not run
	end context.CancelFunc
}

func (r *resident) live(ctx context.Context) {
	for left := r != r.town.all[0]; ctx.Err() == nil; sleep.For(ctx, 50*time.Millisecond) {
		if left && !r.ask(ctx, "") {
			continue
		}
		life, end := context.WithCancel(ctx)
		now := r.place
		opening, late := context.WithTimeout(life, 30*time.Second)
		err := now.open(opening)
		late()
		if err == nil {
			r.mu.Lock()
			r.now = &now
			r.end = end
			r.mu.Unlock()
			err = r.serve(life, &now)
			end()
			r.mu.Lock()
			r.now = nil
			now.store.Close()
			r.mu.Unlock()
		}
		end()
		left = errors.Is(err, store.ErrNotMember)
		if left {
			if err := store.MoveAside(r.place.config.Dir, time.Now()); err != nil {
				r.town.t.Error(err)
			}
		}
	}
}

// serve returns why the controller has to start again.
func (r *resident) serve(ctx context.Context, now *controller) error {
	grows := r.place.config.Peer == nil && len(r.town.all) > 1
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case err := <-now.store.Failed():
			return err
		case <-time.After(50 * time.Millisecond):
		}
		if grows && r.ask(ctx, now.store.Members(ctx)[0].ID) {
			return nil
		}
		if err := now.votes.Ensure(ctx); err != nil && ctx.Err() == nil && !api.Busy.In(err) {
			r.town.t.Log(r.place.host, err)
		}
	}
}

// ask asks whichever controller is active for a place, and reports whether there is one.
func (r *resident) ask(ctx context.Context, member string) bool {
	key, request, err := certificate.NewRequest()
	if err != nil {
		r.town.t.Error(err)
		return false
	}
	join := &api.MemberRequest{Schema: 1, Request: request, Member: member}
	granted := false
	r.town.active(func(c *controller) {
		place, err := c.votes.Join(ctx, r.place.host, join, r.place.address)
		granted = err == nil && place != nil
		if granted {
			r.place.keep(r.town.t, key, place)
		}
	})
	return granted
}

// active calls f with the active controller, if there is one. It does not end meanwhile.
func (w *town) active(f func(c *controller)) {
	for _, r := range w.all {
		r.mu.RLock()
		if r.now != nil && r.now.store.IsLeader() {
			f(r.now)
			r.mu.RUnlock()
			return
		}
		r.mu.RUnlock()
	}
}

// Enabled, Handle, WithAttrs and WithGroup make the town the log of its managers, which tell of each change before they
// make it.
func (w *town) Enabled(_ context.Context, level slog.Level) bool { return level >= slog.LevelInfo }
func (w *town) WithAttrs([]slog.Attr) slog.Handler               { return w }
func (w *town) WithGroup(string) slog.Handler                    { return w }

// Handle ends a controller, another one each time, when a change is made for the first time.
func (w *town) Handle(_ context.Context, r slog.Record) error {
	text := r.Message
	r.Attrs(func(a slog.Attr) bool { text += fmt.Sprint(" ", a); return true })
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.seen[text] || len(w.seen) == mostEnds {
		return nil
	}
	w.seen[text] = true
	w.last = (w.last + 1) % len(w.all)
	victim := w.all[w.last]
	w.t.Log(text, "- and", victim.place.host, "ends")
	go func() {
		victim.mu.RLock()
		defer victim.mu.RUnlock()
		if victim.now != nil {
			victim.end()
		}
	}()
	return nil
}

const mostEnds = 16

// settles waits until the site's store is kept as it says.
func (w *town) settles(want ...string) {
	w.t.Helper()
	is := ""
	for deadline := time.Now().Add(3 * time.Minute); is != strings.Join(want, ", "); sleep.For(
		w.t.Context(), 100*time.Millisecond,
	) {
		if time.Now().After(deadline) {
			w.t.Fatalf("the store is kept by %s, want %s", is, strings.Join(want, ", "))
		}
		w.active(func(c *controller) {
			ctx, cancel := context.WithTimeout(w.t.Context(), 5*time.Second)
			defer cancel()
			var states []string
			voters := 0
			followers := 0
			for _, m := range c.store.Members(ctx) {
				switch {
				case !m.Reachable || m.Name == "":
					states = append(states, "one that does not answer")
				case m.Learner:
					followers++
				default:
					voters++
				}
			}
			is = strings.Join(append(states, fmt.Sprint(voters, " voters"), fmt.Sprint(followers, " followers")), ", ")
		})
	}
}

// change changes the records at the active controller.
func (w *town) change(f func(tx *store.Tx)) {
	w.t.Helper()
	await(w.t, func() error {
		err := errors.New("no controller is active")
		w.active(func(c *controller) {
			_, err = c.store.Update(w.t.Context(), func(tx *store.Tx) error { f(tx); return nil })
		})
		return err
	})
}

// TestInterruptedChanges has controllers join a site and leave it, while one of them ends at every change of the
// members. The site ends up as without that.
func TestInterruptedChanges(t *testing.T) {
	t.Parallel()
	w := &town{t: t, seen: map[string]bool{}}
	for _, c := range newControllers(t, "a", "b", "c") {
		c.grows = func() {}
		c.log = slog.New(w)
		w.all = append(w.all, &resident{town: w, place: *c})
	}
	ctx, cancel := context.WithCancel(t.Context())
	var living sync.WaitGroup
	t.Cleanup(living.Wait)
	t.Cleanup(cancel)
	for _, r := range w.all {
		living.Go(func() { r.live(ctx) })
	}
	host := func(id string) *api.Host {
		return &api.Host{Schema: 1, ID: id, Name: "host-" + id, Personality: "controller"}
	}
	w.change(func(tx *store.Tx) {
		store.Sites().Put(tx, &api.Site{Schema: 1, Name: "lab"})
		for _, r := range w.all {
			store.Hosts().Put(tx, host(r.place.host))
		}
	})
	w.settles("3 voters", "0 followers")
	gone := ""
	w.active(func(c *controller) { // it may be any of them by now, and is not removed
		gone = map[string]string{"a": "b", "b": "c", "c": "a"}[c.host]
	})
	w.change(func(tx *store.Tx) { store.Hosts().Delete(tx, gone) })
	w.settles("1 voters", "1 followers")
	w.change(func(tx *store.Tx) { store.Hosts().Put(tx, host(gone)) })
	w.settles("3 voters", "0 followers")
	if len(w.seen) < 6 {
		t.Errorf("only %d controllers ended", len(w.seen))
	}
}
