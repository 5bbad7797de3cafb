package fault

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/store"
	"roost/test/scenario"
)

// model knows only what is wrong now: by host, by what the host's source says.
type model struct {
	*rig
	random   *rand.Rand
	managers []*Manager // of two controllers, one of which is active
	wrong    map[string]map[string]api.Condition
	serial   int64
}

// TestModel changes what is wrong at random, restarts controllers, lets others take over, loses transactions and sets
// the clock. After a quiet time exactly that stands which is wrong. The scenario alarm-model runs more rounds.
func TestModel(t *testing.T) {
	rounds := 20
	if scenario.Is("alarm-model") {
		rounds = 2000
	}
	m := &model{
		rig: newRig(t), random: rand.New(rand.NewPCG(scenario.Seed(t), 20)),
		wrong: map[string]map[string]api.Condition{"a": {}, "b": {}, "c": {}},
	}
	for range 2 {
		m.restart()
		m.managers = append(m.managers, m.manager)
	}
	for id := range m.wrong {
		m.host(id, api.Available)
	}
	for round := range rounds {
		for range m.random.IntN(12) {
			m.step()
		}
		for host := range m.wrong {
			m.say(t.Context(), host)
		}
		m.after(time.Second)
		m.after(3 * time.Hour) // longer than an unstable alarm stays, though the clock was set back
		m.compare(round)
	}
}

func (m *model) host(id string, state api.State) {
	m.update(func(tx *store.Tx) {
		store.Hosts().Put(tx, &api.Host{
			ID: id, Name: "worker-" + id, Phase: api.InService, Components: []api.Component{{Name: "ceph"}},
			HostStatus: api.HostStatus{Availability: state},
		})
	})
}

// step lets one thing happen.
func (m *model) step() {
	host := []string{"a", "b"}[m.random.IntN(2)]
	switch m.random.IntN(8) {
	case 0:
		m.restart()
		m.managers[0] = m.manager
	case 1:
		slices.Reverse(m.managers)
		m.manager = m.managers[0]
		m.manager.TakeOver()
	case 2:
		m.clock = m.clock.Add(time.Duration(m.random.IntN(120)-60) * time.Minute)
	case 3: // what only the records show
		state := api.Offline
		if _, away := m.wrong["c"]["host/c"]; away {
			state = api.Available
			delete(m.wrong["c"], "host/c")
		} else {
			m.wrong["c"]["host/c"] = api.Condition{}
		}
		m.host("c", state)
	default:
		c := api.Condition{
			Kind: "disk-failing", Entity: fmt.Sprintf("host/%s/disk/%d", host, m.random.IntN(4)), Severity: api.Major,
		}
		if m.random.IntN(3) == 0 { // both say it
			c = api.Condition{Kind: "ceph-full", Entity: "ceph", Severity: api.Major, Text: "host " + host + " says so"}
		}
		if _, is := m.wrong[host][c.Entity]; is {
			delete(m.wrong[host], c.Entity)
		} else {
			m.wrong[host][c.Entity] = c
		}
	}
	dying := m.dying()
	m.say(dying, host)
	m.steady = m.steady.Add(
		time.Duration(m.random.IntN(90)) * time.Second,
	)
	m.clock = m.clock.Add(time.Duration(m.random.IntN(90)) * time.Second)
	_ = m.manager.Ensure(dying) // what it fails to do, it does later
	_ = m.manager.Advance(dying)
	dying.end()
}

// say lets a host tell what it finds.
func (m *model) say(ctx context.Context, host string) {
	if host == "c" {
		return
	}
	m.serial++
	err := m.manager.Ingest(ctx, host, &api.HostAlarms{Run: "x", Serial: m.serial, Sources: []api.AlarmSource{
		{Name: "probe", Conditions: slices.Collect(maps.Values(m.wrong[host]))},
	}})
	if err != nil && ctx.Err() == nil {
		m.t.Fatal(err)
	}
}

func (m *model) compare(round int) {
	m.t.Helper()
	var got, want []string
	err := m.store.View(m.t.Context(), func(tx *store.Tx) error {
		alarms, _ := List{All: true, State: api.Active}.Page(tx, "", 0)
		for _, a := range alarms {
			got = append(got, a.Entity)
		}
		return nil
	})
	if err != nil {
		m.t.Fatal(err)
	}
	for _, of := range m.wrong {
		want = slices.AppendSeq(want, maps.Keys(of))
	}
	slices.Sort(got)
	slices.Sort(want)
	want = slices.Compact(want)
	if !slices.Equal(got, want) {
		m.t.Fatalf("round %d: alarms are about %q, wrong are %q", round, got, want)
	}
}

// dying is a context that ends in the middle of what is done with it, before a transaction is committed or after.
type dying struct {
	context.Context
	end  context.CancelFunc
	left atomic.Int64
}

func (m *model) dying() *dying {
	ctx, end := context.WithCancel(m.t.Context())
	d := &dying{Context: ctx, end: end}
	d.left.Store(m.random.Int64N(100))
	return d
}

func (d *dying) Done() <-chan struct{} {
	if d.left.Add(-1) == 0 {
		d.end()
	}
	return d.Context.Done()
}
