package fleet

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/test/scenario"
)

// TestJudge checks the promises of a trial for random states of applications.
func TestJudge(t *testing.T) {
	random := rand.New(rand.NewPCG(scenario.Seed(t), 0))
	states := slices.DeleteFunc(api.ApplicationConditions(), func(s api.ApplicationState) bool {
		return s == api.ApplicationRolledBack
	})
	states = append(states, api.ApplicationReady, api.ApplicationReady, "of-a-later-release")
	for range 5000 {
		task := &Task{Applied: 5}
		list := &api.Applications{Revision: 4 + random.Int64N(3)}
		var judged []api.ApplicationState
		for i := range random.IntN(4) {
			a := api.Application{Name: fmt.Sprint("app", i), State: states[random.IntN(len(states))]}
			list.Items = append(list.Items, a)
			if random.IntN(2) == 0 {
				task.Applications = append(task.Applications, a.Name)
				judged = append(judged, a.State)
			}
		}
		overdue := random.IntN(4) == 0
		unfinished := slices.DeleteFunc(slices.Clone(judged), func(s api.ApplicationState) bool {
			return s == api.ApplicationReady || s == api.ApplicationFailed
		})
		settled := list.Revision >= task.Applied && len(unfinished) == 0
		v := judge(task, list, overdue)
		if v.pending != (!settled && !overdue) ||
			(v.reason == "") != (settled && !slices.Contains(judged, api.ApplicationFailed)) {
			t.Fatalf("%+v of %+v, overdue %v: got %+v", task.Applications, list, overdue, v)
		}
	}
}

func TestEffect(t *testing.T) {
	const have = `{"proxy": {"url": "http://p", "password": "a"}, "applications": {"a": {"package": "a@1"},
		"b": {"package": "b@1", "timeout": "1m"}, "c": {"package": "c@1", "clusterWide": true}}}`
	for order, want := range map[string]string{
		`{"ntp": ["x"]}`: "[] [] confined false, disrupts false, 0 s",
		`{"applications": {"a": {"package": "a@1"}}}`:               "[] [] confined false, disrupts false, 0 s",
		`{"applications": {"a": {"package": "a@2"}}}`:               "[a] [a@2] confined true, disrupts true, 300 s",
		`{"applications": {"a": null, "b": {"values": {"n": 1}}}}`:  "[a b] [b@1] confined true, disrupts true, 360 s",
		`{"applications": {"b": {"package": "b@1"}}}`:               "[b] [b@1] confined true, disrupts false, 60 s",
		`{"applications": {"c": null}}`:                             "[c] [] confined false, disrupts true, 300 s",
		`{"applications": {"a": null}, "proxy": {"password": "b"}}`: "[a] [] confined false, disrupts true, 300 s",
	} {
		before := &spec.SiteConfig{}
		if err := json.Unmarshal([]byte(have), before); err != nil {
			t.Fatal(err)
		}
		after, err := Patched(before, json.RawMessage(order))
		if err != nil {
			t.Fatal(err)
		}
		next, _ := OrderedApplications(json.RawMessage(order))
		e := effectOf(before, after, map[string]string{"a": "a@1"}, next)
		got := fmt.Sprintf("%v %v confined %v, disrupts %v, %d s", e.Applications, e.packages, e.Confined, e.disrupts,
			e.Seconds)
		if got != want {
			t.Errorf("%s: got %s, want %s", order, got, want)
		}
	}
}

func TestWindowOpens(t *testing.T) {
	config := &spec.SiteConfig{Updates: &spec.Updates{Window: &spec.Window{From: "02:00", To: "03:00"}}}
	at := func(day, hour, minute int) time.Time { return time.Date(2027, 3, day, hour, minute, 0, 0, time.UTC) }
	for _, test := range []struct {
		now, want time.Time
		need      time.Duration
	}{
		{at(1, 1, 0), at(1, 2, 0), time.Minute},
		{at(1, 2, 30), at(1, 2, 30), time.Minute},
		{at(1, 2, 58), at(2, 2, 0), 5 * time.Minute},
		{at(1, 2, 30), at(1, 2, 30), 2 * time.Hour},
	} {
		if got := windowOpens(config, test.now, test.need); !got.Equal(test.want) {
			t.Errorf("%+v: got %s", test, got)
		}
	}
}

// TestLargestReport has the most applications with the longest texts, which JSON escapes.
func TestLargestReport(t *testing.T) {
	long := strings.Repeat("<", 5000)
	failed := api.Application{Name: "a", State: api.ApplicationFailed}
	failed.Failure = &api.ApplicationFailure{Reason: long, Events: slices.Repeat([]string{long}, 100)}
	list := &api.Applications{Items: slices.Repeat([]api.Application{failed}, 100)}
	report := &api.FleetReport{Hosts: []api.FleetHost{{Name: "a"}}, Applications: reportedApplications(list, nil)}
	text, err := encodeReport(report)
	if err != nil || len(text) > api.MaxReportBytes || len(report.Hosts) != 1 {
		t.Errorf("the report has %d bytes and %d hosts: %v", len(text), len(report.Hosts), err)
	}
}

func FuzzOrderedApplications(f *testing.F) {
	f.Add(`{"applications": {"a": null, "b": {"package": "b@1"}, "c": 1}}`)
	f.Fuzz(func(t *testing.T, text string) {
		packages, removed := OrderedApplications(json.RawMessage(text))
		if slices.ContainsFunc(removed, func(name string) bool { return packages[name] != "" }) {
			t.Errorf("an application of %v is also in %v", removed, packages)
		}
	})
}
