package fault

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/catalogue"
	"roost/appliance/store"
)

var start = time.Date(2026, 12, 20, 3, 0, 0, 0, time.UTC)

// TestAdvance holds what becomes of an alarm with time.
func TestAdvance(t *testing.T) {
	kind := catalogue.Kind{
		ID: "link-down", Title: "Link is down", After: catalogue.Duration(time.Minute),
		Quiet: catalogue.Duration(5 * time.Minute),
	}
	manual := kind
	manual.Manual = true
	pending := api.Alarm{Condition: api.Condition{Severity: api.Major}, State: api.Pending, Raised: start}
	standing := api.Alarm{
		Condition: api.Condition{Severity: api.Major}, State: api.Active, Raised: start, Logged: api.Major,
	}
	gone := standing
	ended := standing
	often := pending
	flapping := standing
	worsened := standing
	gone.QuietSince = start
	ended.State = api.Cleared
	ended.Cleared = start
	often.Occurrences = 4
	often.CountedSince = start.Add(-50 * time.Minute)
	flapping.QuietSince = start
	flapping.Unstable = true
	worsened.Severity = api.Critical
	for _, test := range []struct {
		name   string
		alarm  api.Alarm
		kind   catalogue.Kind
		age    time.Duration
		state  api.State // empty: it is forgotten
		change string
	}{
		{"a condition is young", pending, kind, 59 * time.Second, api.Pending, ""},
		{"a condition lasts", pending, kind, time.Minute, api.Active, "raised"},
		{"it lasts on", standing, kind, time.Hour, api.Active, ""},
		{"it gets worse", worsened, kind, time.Second, api.Active, "worse"},
		{"it is gone for a moment", gone, kind, 4 * time.Minute, api.Active, ""},
		{"it is gone", gone, kind, 5 * time.Minute, api.Cleared, "cleared"},
		{"only a person ends it", gone, manual, time.Hour, api.Active, ""},
		{"it comes and goes", often, kind, time.Minute, api.Active, "unstable"},
		{"an unstable one is gone for a while", flapping, kind, 59 * time.Minute, api.Active, ""},
		{"an unstable one is gone", flapping, kind, time.Hour, api.Cleared, "cleared"},
		{"it ended today", ended, kind, 23 * time.Hour, api.Cleared, ""},
		{"it ended yesterday", ended, kind, 24 * time.Hour, "", ""},
	} {
		next, change := advance(&test.alarm, test.kind, test.age, start.Add(test.age))
		state := api.State("")
		if next != nil {
			state = next.State
		}
		if state != test.state || change != test.change {
			t.Errorf("%s: it is %q and %q is told, want %q and %q", test.name, state, change, test.state, test.change)
		}
		if change != "" {
			if again, told := advance(next, test.kind, 0, start); again != next || told != "" {
				t.Errorf("%s: %q is told again", test.name, told)
			}
		}
	}
}

// TestAgesDoNotJump sets the site's clock by an hour while an alarm is pending.
func TestAgesDoNotJump(t *testing.T) {
	g := ages{}
	a := &api.Alarm{ID: "a", State: api.Pending, Raised: start}
	for _, test := range []struct{ steady, clock, want time.Duration }{
		{0, 5 * time.Second, 5 * time.Second}, // it was raised before it was seen
		{time.Minute, 65*time.Second + time.Hour, 65 * time.Second},
		{2 * time.Minute, 125*time.Second - time.Hour, 125 * time.Second},
	} {
		if got := g.of(a, start.Add(test.steady), start.Add(test.clock)); got != test.want {
			t.Errorf("after %s it is %s old, want %s", test.steady, got, test.want)
		}
	}
	g.prune(nil)
	if len(g) != 0 {
		t.Error("alarms that are no more take memory")
	}
}

func TestExpired(t *testing.T) {
	var ids []string
	for day := range 200 {
		ids = append(ids, fmt.Sprintf("%016x%02x", start.Add(time.Duration(day)*24*time.Hour).UnixNano(), 1))
	}
	now := start.Add(200 * 24 * time.Hour)
	for _, test := range []struct {
		told              string
		least, most, want int
	}{
		{lastID, 10, 1000, 111}, // all that is 90 days old
		{lastID, 150, 1000, 50},
		{lastID, 10, 20, 180},
		{lastID, 1000, 2000, 0},
		{ids[30], 10, 1000, 31}, // a receiver was not told of the others
		{"", 10, 1000, 0},
		{"", 10, 150, 50}, // there is no room for them
	} {
		if got := len(expired(ids, test.told, now, test.least, test.most)); got != test.want {
			t.Errorf("of 200 events %d are dropped, want %d, when %d to %d are kept",
				got, test.want, test.least, test.most)
		}
	}
}

// TestCauses: who switches a host off sees one alarm, and those of its parts only when they stay.
func TestCauses(t *testing.T) {
	alarm := func(kind, entity string, severity api.Severity) *api.Alarm {
		return &api.Alarm{
			ID: kind + " " + entity, Condition: api.Condition{Kind: kind, Entity: entity, Severity: severity},
			State: api.Active,
		}
	}
	offline := alarm("host-offline", "host/a", api.Major)
	all := []*api.Alarm{
		offline, alarm("link-down", "host/a/link/eth0", api.Major), alarm("link-down", "host/b/link/eth0", api.Major),
		alarm("service-failed", "host/a/service/x", api.Major), alarm("service-alone", "site/service/x", api.Major),
		alarm("machine-failed", "openstack/machine/1", api.Major),
		alarm("memory-short", "host/a", api.Critical), // people must hear of it, too
		alarm("disk-missing", "host/b/disk/1", api.Major), alarm("disk-slow", "host/b/disk/1", api.Minor),
		alarm("disk-slow", "host/b/disk/2", api.Minor),
		alarm("peer-unreachable", "host/c/peer/b", api.Major), alarm("peer-unreachable", "host/c/peer/d", api.Major),
	}
	check := func(want map[int]string) {
		t.Helper()
		Explain(all, nil)
		for i, a := range all {
			if a.Cause != want[i] {
				t.Errorf("%s follows from %q, want %q", a.ID, a.Cause, want[i])
			}
		}
	}
	missing := "disk-missing host/b/disk/1"
	unplugged := "link-down host/b/link/eth0"
	check(map[int]string{1: offline.ID, 3: offline.ID, 4: offline.ID, 5: offline.ID, 8: missing, 10: unplugged})
	offline.State = api.Cleared
	check(map[int]string{4: "service-failed host/a/service/x", 8: missing, 10: unplugged})
}

// TestConsequencesAreNoWorse takes each kind of the catalogue with each of its causes.
func TestConsequencesAreNoWorse(t *testing.T) {
	shown := 0
	for _, kind := range catalogue.All() {
		for _, id := range kind.Causes {
			cause, _ := catalogue.Get(id)
			a := &api.Alarm{
				ID: "a", Condition: api.Condition{Kind: kind.ID, Severity: api.Severity(kind.Severity)},
				State: api.Active,
			}
			b := &api.Alarm{
				ID: "b", Condition: api.Condition{Kind: id, Severity: api.Severity(cause.Severity)},
				State: api.Active,
			}
			a.Entity = sample(kind.Entity)
			b.Entity = sample(cause.Entity)
			hidden := causesAmong([]*api.Alarm{a, b}, nil, nil).of(a) != ""
			worse := !cause.Severity.AtLeast(kind.Severity)
			if hidden == worse {
				t.Errorf("%s %s hidden behind %s %s: %v", kind.Severity, kind.ID, cause.Severity, id, hidden)
			}
			if worse {
				shown++
			}
		}
	}
	if shown == 0 {
		t.Error("no kind is worse than a cause of it, so nothing was tested")
	}
}

// sample returns an entity of the kind that the catalogue names: host/a/disk/x for host/disk.
func sample(of string) string {
	if part, onHost := strings.CutPrefix(of, "host"); onHost {
		of = "host/a" + part
	}
	if strings.Count(of, "/") != 1 {
		of += "/x"
	}
	return of
}

// TestDrop counts the alarms that a receiver was not told of before their events had to go.
func TestDrop(t *testing.T) {
	r := newRig(t)
	var ids []string
	r.update(func(tx *store.Tx) {
		for i := range 200 {
			e := &api.Entry{ID: tx.NextID(), Change: raised, Time: start, Raised: start}
			e.Severity = api.Minor
			if i%2 == 1 {
				e.Change = cleared
			}
			if i == 151 {
				e.Severity = api.Critical
			}
			ids = append(ids, e.ID)
			Events().PutAs(tx, e.ID, e)
		}
	})
	for _, step := range []struct {
		drop []string
		told int
		want int
	}{{ids[:100], 99, 0}, {ids[100:120], 109, 5}, {ids[120:180], 109, 35}, {ids[180:190], 179, 5}} {
		if err := r.manager.drop(t.Context(), step.drop, ids[step.told]); err != nil {
			t.Fatal(err)
		}
		r.update(func(tx *store.Tx) {
			got := 0
			if m := MergedAfter(tx, ids[step.told]); m != nil {
				got = m.Alarms
			}
			if got != step.want {
				t.Errorf("a receiver that knows %d events missed %d alarms, want %d", step.told+1, got, step.want)
			}
			if m := MergedAfter(tx, ids[step.told]); step.want == 35 && m.Worst != api.Critical {
				t.Errorf("the worst of them is %s", m.Worst)
			}
		})
	}
	if got := len(r.events()); got != 10 {
		t.Errorf("%d events stay, want 10", got)
	}
}
