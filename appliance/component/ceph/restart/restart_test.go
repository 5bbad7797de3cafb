package restart

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/component/ceph/cephx"
	"roost/appliance/component/ceph/client"
	"roost/appliance/component/ceph/plan"
)

// stopCluster answers the queries of a host that is about to restart.
type stopCluster struct {
	osds    int      // number of OSDs
	down    []int    // OSDs that are down
	size    int      // size of the only pool, whose min_size is 2
	up      []int    // OSDs of the only placement group
	state   string   // its state
	refuses []string // commands that fail
	calls   int
}

func (c *stopCluster) Run(_ context.Context, _ []byte, _ string, args ...string) ([]byte, error) {
	c.calls++
	line := strings.Join(args, " ")
	if !strings.Contains(line, "--name "+cephx.UserBootstrap) {
		return nil, errors.New("this host has no other key")
	}
	if slices.ContainsFunc(c.refuses, func(command string) bool { return strings.Contains(line, command) }) {
		return nil, errors.New("exit status 16: Error EBUSY")
	}
	var osds []client.OSD
	for id := range c.osds {
		osds = append(osds, client.OSD{ID: id, Up: 1})
		if slices.Contains(c.down, id) {
			osds[id].Up = 0
		}
	}
	switch {
	case strings.Contains(line, " status"):
		return fmt.Appendf(nil, `{"osdmap":{"num_osds":%d},"pgmap":{"pgs_by_state":[{"state_name":%q,"count":1}]}}`,
			c.osds, c.state), nil
	case strings.Contains(line, "osd dump"):
		return json.Marshal(map[string]any{"osds": osds, "pools": []any{
			map[string]any{"pool": 1, "size": c.size, "min_size": 2},
			map[string]any{"pool": 11, "size": 1, "min_size": 1},
		}})
	case strings.Contains(line, "pg dump pgs_brief"):
		return json.Marshal(map[string]any{"pg_stats": []any{map[string]any{"pgid": "1.0", "up": c.up}}})
	}
	return []byte("{}"), nil
}

// restartOf returns the effects of a restart of host a, which has a monitor and OSD 0.
func restartOf(b *Checker, monitors int, current bool) api.RestartImpact {
	facts := State{Monitor: true, Own: []int{0}}
	for range monitors {
		facts.Monitors = append(facts.Monitors, api.Instance{State: api.Joined})
	}
	b.Observe(context.Background(), &facts, current)
	return facts.Effects()
}

func newStopper(c *stopCluster, now *time.Time) *Checker {
	clock := func() time.Time { return *now }
	ceph := &client.Client{Machine: c, Bootstrap: client.Identity{User: cephx.UserBootstrap, Keyring: "keyring"}}
	return &Checker{
		Plan: plan.Plan{Node: "a", Placement: &api.Placement{}}, Client: ceph, Verdicts: &Verdicts{}, Now: clock,
		Cache: &client.Cache{Client: ceph, IsAdmin: func() bool { return false }, Now: clock},
	}
}

func TestRestartImpact(t *testing.T) {
	const (
		clean, degraded, recovering = "active+clean", "active+undersized+degraded", "active+recovering+degraded"

		recovery = "Ceph is restoring missing copies, and this host may have the only copy of some data"
		some     = "data in Ceph that has too few copies on other hosts"
	)
	osd := []string{"osd ok-to-stop 0"}
	mon := []string{"mon ok-to-stop a"}
	outage := api.RestartImpact{
		Stops: []string{"Ceph, with all its volumes, files and objects"}, Unreachable: []string{"all data in Ceph"},
	}
	partial := api.RestartImpact{Stops: []string{some}, Unreachable: []string{some}}
	tooFew := api.RestartImpact{Blockers: []string{"some data in Ceph has too few active copies on other hosts"}}
	for name, test := range map[string]struct {
		monitors int
		cluster  stopCluster
		want     api.RestartImpact
	}{
		"one host":             {1, stopCluster{osds: 1, state: clean}, outage},
		"one host, recovering": {1, stopCluster{osds: 1, state: recovering}, outage},
		"one monitor":          {1, stopCluster{osds: 3, state: clean}, outage},
		"three hosts":          {3, stopCluster{osds: 3, state: clean}, api.RestartImpact{}},
		"all OSDs on this one": {3, stopCluster{osds: 1, state: clean}, outage},
		"another monitor is down": {3, stopCluster{osds: 3, state: clean, refuses: mon},
			api.RestartImpact{Blockers: []string{"Ceph's monitors would lose their quorum"}}},
		"another OSD is down": {3,
			stopCluster{osds: 3, down: []int{2}, size: 3, up: []int{0, 1}, state: degraded, refuses: osd}, tooFew},
		"no manager answers": {3,
			stopCluster{osds: 3, state: "unknown", refuses: []string{"osd ok-to-stop", "pg dump"}},
			api.RestartImpact{Blockers: []string{"Ceph has not confirmed that this host's daemons may stop"}}},
		"recovery needs this host": {3,
			stopCluster{osds: 3, size: 3, up: []int{0, 1, 2}, state: recovering, refuses: osd},
			api.RestartImpact{Blockers: []string{recovery}}},
		"recovery elsewhere": {3, stopCluster{osds: 9, state: recovering}, api.RestartImpact{Wait: []string{recovery}}},
		"two copies":         {3, stopCluster{osds: 3, size: 2, up: []int{0, 1}, state: clean, refuses: osd}, partial},
		"two copies, one is down": {3,
			stopCluster{osds: 2, down: []int{1}, size: 2, up: []int{0}, state: degraded, refuses: osd}, partial},
		"fewer OSDs than copies": {3,
			stopCluster{osds: 2, size: 3, up: []int{0, 1}, state: degraded, refuses: osd}, partial},
		"no response": {3, stopCluster{refuses: []string{"status"}}, api.RestartImpact{}},
	} {
		now := time.Now()
		test.want.Stays = []string{"all data in Ceph"}
		got := restartOf(newStopper(&test.cluster, &now), test.monitors, true)
		if !reflect.DeepEqual(got, test.want) {
			t.Errorf("%s:\ngot  %+v\nwant %+v", name, got, test.want)
		}
	}
}

// TestRestartVerdictIsCached checks that a steady cluster costs no query, and that a restart does not use the cache.
func TestRestartVerdictIsCached(t *testing.T) {
	c := &stopCluster{osds: 3, state: "active+clean"}
	now := time.Now()
	b := newStopper(c, &now)
	restartOf(b, 3, false)
	c.calls = 0
	c.refuses = []string{"mon ok-to-stop"}
	if got := restartOf(b, 3, false); c.calls > 0 || got.Blockers != nil {
		t.Errorf("%d queries, blockers %q", c.calls, got.Blockers)
	}
	if got := restartOf(b, 3, true); got.Blockers == nil {
		t.Error("the check before a restart used the cached verdict")
	}
	c.refuses = []string{"status"}
	if got := restartOf(b, 3, true); got.Blockers == nil {
		t.Error("the restart does not wait for an election")
	}
	now = now.Add(silenceGrace)
	if got := restartOf(b, 3, true); got.Wait != nil || got.Blockers != nil {
		t.Errorf("a cluster that is down holds the restart back: %+v", got)
	}
}

func TestRestartOfAServer(t *testing.T) {
	for _, test := range []struct {
		groups   string
		state    State
		blocker  string
		imminent bool
	}{
		{groups: "active+clean", state: State{verdict: verdict{OSDsNeeded: true}}},
		{groups: "active+clean", state: State{verdict: verdict{OSDsNeeded: true}}, imminent: true,
			blocker: "preparing"},
		{groups: "active+clean", imminent: true},
		{groups: "active+clean", state: State{survivor: true}, imminent: true, blocker: "preparing"},
		{groups: "active+degraded", state: State{survivor: true}, blocker: "only complete copy"},
	} {
		d := test.state
		d.Own = []int{0}
		d.paired = true
		d.Imminent = test.imminent
		d.Cluster = &client.Status{}
		text := fmt.Sprintf(`{"osdmap":{"num_osds":2},"pgmap":{"pgs_by_state":[{"state_name":%q,"count":1}]}}`,
			test.groups)
		if err := json.Unmarshal([]byte(text), d.Cluster); err != nil {
			t.Fatal(err)
		}
		got := d.Effects()
		if blockers := strings.Join(got.Blockers, ";"); !strings.Contains(blockers, test.blocker) ||
			(blockers == "") != (test.blocker == "") || len(got.Unreachable) > 0 {
			t.Errorf("%+v: got %+v", test, got)
		}
	}
}
