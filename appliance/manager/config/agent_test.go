package config

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"roost/appliance/api"
	"roost/appliance/spec"
)

// memory keeps files, as the state partition does through a restart.
type memory map[string]string

func (m memory) Read(name string) ([]byte, error) {
	if text, ok := m[name]; ok {
		return []byte(text), nil
	}
	return nil, fs.ErrNotExist
}

func (m memory) Write(name string, b []byte) error { m[name] = string(b); return nil }

// agent is a host's agent, as the daemon makes it at its start.
func agent(state memory, changed func(context.Context, *spec.Config) error) *Agent {
	return &Agent{
		State:   state,
		Rename:  func(string) error { return nil },
		Changed: changed,
		Log:     slog.New(slog.DiscardHandler),
	}
}

// order has the site want a configuration of a host.
func (a *Agent) order(t *testing.T, c *spec.Config) {
	t.Helper()
	heard := a.lastResponse
	if err := a.Apply(t.Context(), &api.Orders{Config: c}); err != nil {
		t.Fatal(err)
	}
	a.lastResponse = heard
}

// TestAgentKeepsItsConfiguration sends a host configurations that it cannot use: it works on with the last good one and
// says so.
func TestAgentKeepsItsConfiguration(t *testing.T) {
	state := memory{}
	var applied []int64
	node := agent(state, func(_ context.Context, c *spec.Config) error {
		applied = append(applied, c.Revision)
		if c.Hostname == "stuck" {
			return errors.New("no networkd")
		}
		return nil
	})
	for _, test := range []struct {
		config spec.Config
		holds  int64  // revision after it
		fault  string // that the site hears of
	}{
		{spec.Config{Revision: 1, Hostname: "w1"}, 1, ""},
		{
			spec.Config{Revision: 2, Hostname: "w1", Shared: spec.Shared{DNS: []string{"dns.example"}}}, 1,
			"cannot use configuration 2: cannot use name server",
		},
		{spec.Config{Revision: 3, Hostname: "w1"}, 3, ""},
		{spec.Config{Revision: 4, Hostname: "stuck"}, 4, "configuration 4 takes effect at the next boot: no networkd"},
		{spec.Config{Revision: 5, Hostname: "w5"}, 5, ""},
	} {
		node.order(t, &test.config)
		stored, err := Committed(state.Read)
		if err != nil || node.revision != test.holds || stored.Revision != test.holds {
			t.Errorf("after %d: goes by %d, stored %+v, %v", test.config.Revision, node.revision, stored, err)
		}
		if got := node.lastErr; (got == nil) != (test.fault == "") ||
			got != nil && !strings.Contains(got.Error(), test.fault) {
			t.Errorf("after %d the site hears %v, want %q", test.config.Revision, got, test.fault)
		}
	}
	if len(applied) != 4 {
		t.Errorf("applied %v", applied)
	}
	state[lastFile] = `{"schema":1,"revision":6,"hostname":"a b"}` // of a release that took more
	next := agent(state, nil)
	next.Load()
	if next.revision != 4 || next.lastErr == nil ||
		!strings.HasSuffix(next.lastErr.Error(), "keeping the previous one") {
		t.Errorf("started anew: goes by %d, says %v", next.revision, next.lastErr)
	}
}

// TestNetworkOnTrial gives a host other networks. One that cuts it off is left again, also when the daemon starts anew
// in between; a site that is down for a while speaks against neither.
func TestNetworkOnTrial(t *testing.T) {
	network := func(n int) []spec.Interface {
		return []spec.Interface{{MAC: "52:54:00:00:00:01", Addresses: []string{fmt.Sprintf("10.0.0.%d/24", n)}}}
	}
	for _, test := range []struct {
		name    string
		works   []int         // networks that reach the site
		down    time.Duration // the site, since the change
		restart bool
		holds   int64
	}{
		{name: "it works", works: []int{1, 2}, holds: 2},
		{name: "it works alone", works: []int{2}, holds: 2},
		{name: "it cuts the host off", works: []int{1}, holds: 1},
		{name: "it cuts the host off, and the daemon starts anew", works: []int{1}, restart: true, holds: 1},
		{name: "the site is down for an hour", works: []int{2}, down: time.Hour, holds: 2},
		{name: "the site is down for a minute", works: []int{1, 2}, down: time.Minute, holds: 2},
	} {
		synctest.Test(t, func(t *testing.T) {
			var has []spec.Interface
			state := memory{}
			start := func() *Agent {
				n := agent(state, func(_ context.Context, c *spec.Config) error { has = c.Interfaces; return nil })
				n.Load()
				return n
			}
			n := start()
			wanted := &spec.Config{Revision: 1, Hostname: "w1", Interfaces: network(1)}
			n.order(t, wanted)
			wanted = &spec.Config{Revision: 2, Hostname: "w1", Interfaces: network(2)}
			n.order(t, wanted)
			beat := func(down bool) {
				if !down && slices.ContainsFunc(test.works, func(i int) bool {
					return reflect.DeepEqual(has, network(i))
				}) {
					n.lastResponse = time.Now()
					if n.revision != wanted.Revision {
						n.order(t, wanted)
					}
				}
				n.Review(t.Context())
				time.Sleep(10 * time.Second)
			}
			for began := time.Now(); time.Since(began) < 2*time.Hour; {
				if test.restart && time.Since(began) == 2*time.Minute {
					n = start()
				}
				beat(time.Since(began) < test.down)
			}
			if n.revision != test.holds || !reflect.DeepEqual(has, network(int(test.holds))) || n.trial != nil ||
				(n.lastErr != nil) != (test.holds == 1) {
				t.Errorf("%s: uses %d with %v, trial: %v, error: %v", test.name, n.revision, has, n.trial, n.lastErr)
			}
			if again := start(); again.revision != n.revision || fmt.Sprint(again.lastErr) != fmt.Sprint(n.lastErr) {
				t.Errorf("%s: started anew it goes by %d and says %v", test.name, again.revision, again.lastErr)
			}
			wanted = &spec.Config{Revision: 3, Hostname: "w1", Interfaces: network(test.works[0])}
			for range 10 {
				beat(false)
			}
			if n.revision != 3 || n.lastErr != nil || n.trial != nil {
				t.Errorf("%s, then another one: goes by %d, says %v", test.name, n.revision, n.lastErr)
			}
		})
	}
}

// TestFirstBootFallback reinstalls a host whose section network replaced interfaces, before the site moved.
func TestFirstBootFallback(t *testing.T) {
	c, err := firstHost(examples(t)["testdata/networks/10-rack"])
	if err != nil {
		t.Fatal(err)
	}
	c.Interfaces = static(1, "10.66.0.2/24")
	a := agent(memory{}, nil)
	if err := a.save(lastFile, c); err != nil {
		t.Fatal(err)
	}
	a.Joins = true
	a.Load()
	a.trial.reverted = true
	if got := a.trial.current(); len(got.AllLinks()) > 0 || got.Validate() != nil {
		t.Errorf("it falls back to %v instead of DHCP", toDocument(got))
	}
}

// TestFirstTrialKeepsItsTimeout gives a new host its first revision from the site, which then stops responding.
func TestFirstTrialKeepsItsTimeout(t *testing.T) {
	c, err := firstHost(examples(t)["testdata/networks/10-rack"])
	if err != nil {
		t.Fatal(err)
	}
	for _, reverted := range []bool{false, true} { // the revision may arrive after a fallback to DHCP
		synctest.Test(t, func(t *testing.T) {
			a := agent(memory{}, func(context.Context, *spec.Config) error { return nil })
			if err := a.save(lastFile, c); err != nil {
				t.Fatal(err)
			}
			a.Joins = true
			a.Load()
			a.trial.reverted = reverted
			next := *c
			next.Revision = 7
			a.order(t, &next)
			time.Sleep(trialTimeout - time.Second)
			a.Review(t.Context())
			if a.revision != 7 || !a.TriesNetwork() {
				t.Fatalf("before the timeout: revision %d, trial %+v", a.revision, a.trial)
			}
			time.Sleep(time.Second)
			a.Review(t.Context())
			if a.TriesNetwork() {
				t.Error("the host still uses the new network after the timeout")
			}
		})
	}
}
