package control

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/control/member/membertest"
	"roost/appliance/manager/software"
	"roost/appliance/store"
	"roost/images"
	"roost/images/sleep"
)

// crew is a site of three controllers in this process. Their stores speak over the loopback, and their machines are
// simulated: who is told to run another release restarts.
type crew struct {
	t    *testing.T
	all  []*testMember
	away atomic.Int32 // machines that restart for an update

	mu    sync.Mutex // guards the fields below
	steps int        // of the present update, counted by its revisions
	seen  int64
	fatal int // the step at which the active controller ends
}

// testMember is one of the controllers.
type testMember struct {
	crew   *crew
	config store.Config
	life   sync.Mutex // held while it restarts

	mu    sync.Mutex // guards the fields below
	store *store.Store
	end   context.CancelFunc
	ended chan struct{}
}

func newCrew(t *testing.T) *crew {
	c := &crew{t: t}
	places := membertest.Members(t, t.TempDir(), t.TempDir(), t.TempDir())
	stores := voters(t, places)
	for i, s := range stores {
		s.Close()
		c.all = append(c.all, &testMember{crew: c, config: places[i]})
	}
	var starting sync.WaitGroup
	for _, m := range c.all {
		starting.Go(m.restart)
	}
	starting.Wait()
	t.Cleanup(func() {
		for _, m := range c.all {
			m.life.Lock()
			m.stop()
		}
	})
	return c
}

// voters makes a store whose members all vote. The first one leads.
func voters(t *testing.T, places []store.Config) (stores []*store.Store) {
	t.Helper()
	for _, place := range places {
		if len(stores) > 0 {
			until(t, func() error {
				_, err := stores[0].AddLearner(t.Context(), place.Name, place.Peer.URL)
				return err
			})
			place.Peer.Join = map[string]string{places[0].Name: places[0].Peer.URL}
		}
		until(t, func() error {
			s, err := store.Open(t.Context(), place)
			if err == nil {
				stores = append(stores, s)
			}
			return err
		})
	}
	for _, place := range places[1:] {
		until(t, func() error { return stores[0].Promote(t.Context(), place.Name) })
	}
	return stores
}

func (c *crew) until(f func() error) {
	c.t.Helper()
	until(c.t, f)
}

// until tries again what passes by itself.
func until(t *testing.T, f func() error) {
	t.Helper()
	for deadline := time.Now().Add(2 * time.Minute); ; {
		err := f()
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			t.Fatal(err)
		}
		sleep.For(t.Context(), 50*time.Millisecond)
	}
}

// start starts the control plane of a controller: what leads updates, while it is the active one.
func (m *testMember) start() {
	s, err := store.Open(context.Background(), m.config)
	if err != nil {
		m.crew.t.Error(err)
		return
	}
	ctx, end := context.WithCancel(context.Background())
	m.mu.Lock()
	defer m.mu.Unlock()
	m.store = s
	m.end = end
	m.ended = make(chan struct{})
	control := &Control{core: core{store: s}}
	updates := software.New(software.Config{
		Store: s,
		Controllers: func(ctx context.Context) software.Controllers {
			m.crew.step(ctx, m, s)
			return control.controllers(ctx)
		},
		Handover: func(ctx context.Context, to string) error {
			m.crew.step(ctx, m, s)
			return s.Handover(ctx, to)
		},
	})
	go func() {
		defer close(m.ended)
		s.Lead(ctx, func(ctx context.Context, _ store.Active) {
			updates.TakeOver()
			s.Follow(ctx, []string{"host", "update"}, 10*time.Millisecond, time.Second, func(ctx context.Context) {
				if err := updates.Ensure(ctx); err != nil && ctx.Err() == nil {
					m.crew.t.Log(m.config.Name, err)
				}
			})
		})
	}()
}

func (m *testMember) restart() {
	m.life.Lock()
	defer m.life.Unlock()
	m.stop()
	m.start()
}

func (m *testMember) stop() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.store == nil {
		return
	}
	m.end()
	<-m.ended
	m.store.Close()
	m.store = nil
}

// step ends the controller that leads the update, if it is due. It starts again like any service.
func (c *crew) step(ctx context.Context, m *testMember, s *store.Store) {
	var revision int64
	if err := s.View(ctx, func(tx *store.Tx) error {
		revision = store.Updates().Last(tx).Revision
		return nil
	}); err != nil {
		return
	}
	c.mu.Lock()
	if revision != c.seen {
		c.seen = revision
		c.steps++
	}
	due := c.steps == c.fatal
	if due {
		c.fatal = 0
	}
	c.mu.Unlock()
	if due {
		go m.restart()
		<-ctx.Done() // nothing that it was about to do happens
	}
}

// change changes the records at the active controller, whichever that is.
func (c *crew) change(f func(tx *store.Tx) error) {
	c.until(func() error {
		err := errors.New("no controller runs")
		for _, m := range c.all {
			m.mu.Lock()
			if m.store != nil {
				ctx, cancel := context.WithTimeout(context.Background(), 3*time.Second)
				_, err = m.store.Update(ctx, func(tx *store.Tx) error { return f(tx) })
				cancel()
			}
			m.mu.Unlock()
			if err == nil {
				return nil
			}
		}
		return err
	})
}

// machine lives as a host that runs what the site wants. It returns once it runs the release.
func (c *crew) machine(host string, release images.Digest) {
	for done := false; !done; sleep.For(c.t.Context(), 20*time.Millisecond) {
		begins := false
		c.change(func(tx *store.Tx) error {
			s := store.Hosts().Get(tx, host).Software
			begins = s.Wanted != nil && s.Wanted.Digest == release
			return nil
		})
		if !begins {
			continue
		}
		at := slices.IndexFunc(c.all, func(m *testMember) bool { return m.config.Name == host })
		if at >= 0 {
			if n := c.away.Add(1); n > 1 {
				c.t.Errorf("%d controllers restart at once", n)
			}
			c.all[at].restart()
			c.away.Add(-1)
		}
		c.change(func(tx *store.Tx) error {
			h := store.Hosts().Get(tx, host)
			h.Software.Attempted = h.Software.Attempt
			h.Software.Phase = "committed"
			h.Software.Running = h.Software.Wanted
			store.Hosts().Put(tx, h)
			return nil
		})
		done = true
	}
}

// TestUpdateOutlivesItsLeader updates a worker and three controllers again and again, and ends the active controller
// one step later each time. Every update ends as if nothing had happened, and controllers restart one at a time.
func TestUpdateOutlivesItsLeader(t *testing.T) {
	t.Parallel()
	c := newCrew(t)
	hosts := []string{"w", "a", "b", "c"}
	c.change(func(tx *store.Tx) error {
		store.Sites().Put(tx, &api.Site{Schema: 1, Name: "lab"})
		for _, id := range hosts {
			h := &api.Host{
				Schema: 1, ID: id, Name: id, Phase: api.InService, Personality: "controller",
				HostStatus: api.HostStatus{Availability: api.Available},
			}
			if id == "w" {
				h.Personality = "worker"
			}
			store.Hosts().Put(tx, h)
		}
		return nil
	})
	for fatal := 1; ; fatal++ {
		release := api.Release{Digest: images.Digest(fmt.Sprintf("sha256:%064d", fatal)), Name: "edge", Version: "1"}
		c.mu.Lock()
		c.steps = 0
		c.fatal = fatal
		c.mu.Unlock()
		c.change(func(tx *store.Tx) error {
			u := &api.Update{
				Schema: 1, ID: tx.NextID(), Release: release, Parallelism: 1, State: api.Running, Started: tx.Now(),
			}
			for _, id := range hosts {
				u.Hosts = append(u.Hosts, api.HostUpdate{Host: id, Name: id, State: "waiting"})
			}
			store.Updates().Put(tx, u)
			return nil
		})
		var machines sync.WaitGroup
		for _, id := range hosts {
			machines.Go(func() { c.machine(id, release.Digest) })
		}
		machines.Wait()
		var last *api.Update
		c.until(func() error {
			c.change(func(tx *store.Tx) error {
				last = store.Updates().Last(tx)
				if site := store.Sites().Get(tx, "site"); last.State == api.Done && site.Current != release.Digest {
					t.Errorf("new machines get %s", site.Current)
				}
				return nil
			})
			if last.State != api.Done {
				return fmt.Errorf("the update is %+v", last)
			}
			return nil
		})
		c.mu.Lock()
		steps := c.steps
		survived := c.fatal != 0
		c.mu.Unlock()
		if last.Reason != "" || t.Failed() {
			t.Fatalf("ended at step %d, it is %+v", fatal, last)
		}
		if survived { // there are no more steps
			if steps < len(hosts) {
				t.Errorf("an update has %d steps", steps)
			}
			return
		}
	}
}
