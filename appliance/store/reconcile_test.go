package store

import (
	"fmt"
	"maps"
	"reflect"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"roost/appliance/api"
)

// TestSpells follows one alarm through what its source says of it.
func TestSpells(t *testing.T) {
	at := func(minutes int) time.Time {
		return time.Unix(1_800_000_000, 0).UTC().Add(time.Duration(minutes) * time.Minute)
	}
	major := api.Condition{
		Kind: "filesystem-full", Entity: "host/a/filesystem/var", Severity: api.Major, Text: "/var is 86 % full",
	}
	fuller := major
	critical := major
	fuller.Text = "/var is 87 % full"
	old := major
	old.Since = at(-9)
	critical.Severity = api.Critical
	critical.Text = "/var is 96 % full"
	mark := &api.Annotation{By: "operator/ann"}
	standing := api.Alarm{
		Schema: 1, Condition: major, Source: "host/a", State: api.Active, Raised: at(0), Changed: at(0),
		Acknowledged: mark, Shelved: mark,
	}
	with := func(a api.Alarm, change func(*api.Alarm)) *api.Alarm { change(&a); return &a }
	ended := with(standing, func(a *api.Alarm) {
		a.State = api.Cleared
		a.Cleared = at(5)
		a.QuietSince = at(5)
		a.Occurrences = 2
	})
	again := with(*ended, func(a *api.Alarm) {
		a.State = api.Pending
		a.Raised = at(7)
		a.QuietSince = time.Time{}
		a.Acknowledged = nil
	})
	for _, test := range []struct {
		name   string
		known  *api.Alarm
		said   *api.Condition
		minute int
		want   *api.Alarm
	}{
		{"it is new", nil, &major, 0, &api.Alarm{
			Schema: 1, Condition: major, Source: "host/a", State: api.Pending, Raised: at(0), Changed: at(0),
		}},
		{"it began before", nil, &old, 0, &api.Alarm{
			Schema: 1, Condition: major, Source: "host/a", State: api.Pending, Raised: at(-9), Changed: at(0),
		}},
		{"it is said again", &standing, &major, 1, &standing},
		{"only a number changes", &standing, &fuller, 1, &standing},
		{"a number is old", &standing, &fuller, 10, with(standing, func(a *api.Alarm) {
			a.Condition = fuller
			a.Changed = at(10)
		})},
		{"it gets worse", &standing, &critical, 1, with(standing, func(a *api.Alarm) {
			a.Condition = critical
			a.Changed = at(1)
			a.Acknowledged = nil
			a.Shelved = nil
		})},
		{"it is gone", &standing, nil, 2, with(standing, func(a *api.Alarm) { a.QuietSince = at(2) })},
		{"it is still gone", with(standing, func(a *api.Alarm) { a.QuietSince = at(2) }), nil, 3,
			with(standing, func(a *api.Alarm) { a.QuietSince = at(2) })},
		{"it returns soon", with(standing, func(a *api.Alarm) { a.QuietSince = at(2) }), &major, 3, &standing},
		{"it went before it counted", with(standing, func(a *api.Alarm) { a.State = api.Pending }), nil, 2, nil},
		{"it returns after its end", ended, &major, 7, again},
		{"it goes once more before it counts", again, nil, 8, with(*again, func(a *api.Alarm) {
			a.State = api.Cleared
			a.Raised = at(5)
		})},
	} {
		var got *api.Alarm
		if test.said != nil {
			got = raise(test.known, *test.said, "host/a", at(test.minute))
		} else {
			got = lapse(test.known, at(test.minute))
		}
		if !reflect.DeepEqual(got, test.want) {
			t.Errorf("%s:\n got %+v\nwant %+v", test.name, got, test.want)
		}
	}
}

func TestMalformedConditionIsKept(t *testing.T) {
	got := sanitize(api.Condition{
		Kind: "custom", Entity: "host/b/disk/x", Severity: "terrible",
		Text: "a\x1b[31m\nb\xff" + strings.Repeat("ä", 400),
	}, "host/a")
	if got.Entity != "host/a" || got.Severity != api.Major {
		t.Errorf("entity %q and severity %q; want those that source may speak of", got.Entity, got.Severity)
	}
	if !strings.HasPrefix(got.Text, "a [31m b?ä") || len(got.Text) > maxTextBytes || !utf8.ValidString(got.Text) {
		t.Errorf("text of %d bytes: %q", len(got.Text), got.Text)
	}
}

// TestMerge: what is too much is counted, the least important first, and nothing critical.
func TestMerge(t *testing.T) {
	conditions := func(n int, severity api.Severity) map[string]api.Condition {
		said := map[string]api.Condition{}
		for i := range n {
			c := api.Condition{Kind: "custom", Entity: fmt.Sprintf("host/a/%s/%d", severity, i), Severity: severity}
			said[alarmID(c)] = c
		}
		return said
	}
	merged := alarmID(api.Condition{Kind: "alarms-merged", Entity: "host/a"})
	for _, test := range []struct {
		name                              string
		critical, major, minor, warning   int
		site                              int // alarms on it
		wantMajor, wantMinor, wantWarning int
		others                            string
	}{
		{"there is room", 1, 200, 100, 99, 0, 200, 100, 99, ""},
		{"one is too much", 1, 200, 100, 100, 0, 200, 100, 98, "2 more"},
		{"many critical ones", 600, 1, 1, 0, 0, 0, 0, 0, "2 more"},
		{"the site has many", 1, 1, 1, 1, maxAlarms / 2, 1, 1, 0, "1 more"},
		{"the site has more", 1, 1, 1, 1, maxAlarms * 5 / 8, 1, 0, 0, "2 more"},
		{"the site has room for critical ones", 1, 1, 1, 1, maxAlarms * 3 / 4, 0, 0, 0, "3 more"},
	} {
		said := conditions(test.critical, api.Critical)
		maps.Copy(said, conditions(test.major, api.Major))
		maps.Copy(said, conditions(test.minor, api.Minor))
		maps.Copy(said, conditions(test.warning, api.Warning))
		kept := merge(said, nil, "host/a", test.site)
		rest := kept[merged]
		delete(kept, merged)
		count := map[api.Severity]int{}
		for _, c := range kept {
			count[c.Severity]++
		}
		want := map[api.Severity]int{
			api.Critical: test.critical, api.Major: test.wantMajor, api.Minor: test.wantMinor,
			api.Warning: test.wantWarning,
		}
		for severity, n := range want {
			if count[severity] != n {
				t.Errorf("%s: %d %s alarms are kept, want %d", test.name, count[severity], severity, n)
			}
		}
		if !strings.Contains(rest.Text, test.others) || test.others == "" && rest.Text != "" {
			t.Errorf("%s: the others are %q, want %q", test.name, rest.Text, test.others)
		}
	}
}

func TestMergeKeepsWhatStands(t *testing.T) {
	said := map[string]api.Condition{}
	known := map[string]*api.Alarm{}
	for i := range 1000 {
		c := api.Condition{Kind: "custom", Entity: fmt.Sprintf("host/a/%d", i), Severity: api.Minor}
		said[alarmID(c)] = c
		if i%10 == 0 {
			known[alarmID(c)] = &api.Alarm{}
		}
	}
	kept := merge(said, known, "host/a", maxAlarms)
	if len(kept) != 101 {
		t.Errorf("%d are kept, want the 100 known ones and one about the others", len(kept))
	}
	for id := range known {
		if _, is := kept[id]; !is {
			t.Errorf("a known one is not kept: %v", said[id])
		}
	}
}

// TestSeveralSources: an alarm that two sources say is written no more often than that of one, and ends with the last.
func TestSeveralSources(t *testing.T) {
	now := time.Unix(1_800_000_000, 0).UTC()
	c := api.Condition{Kind: "ceph-full", Entity: "ceph", Severity: api.Major, Text: "86 % is used"}
	nobody := func(string) bool { return false }
	away := func(string) bool { return true }
	first := raise(nil, c, "host/a", now)
	both := addSource(first, "host/b")
	if addSource(both, "host/b") != both || both.Source != "host/a" {
		t.Errorf("it changes each time that the second source says it: %+v", both)
	}
	passed := withdraw(both, "host/a", nobody, now)
	if passed.Source != "host/b" || len(passed.OtherSources) != 0 || passed.Raised != first.Raised ||
		!passed.QuietSince.IsZero() {
		t.Errorf("the first source is silent, and it is %+v; want the same spell of the second", passed)
	}
	if left := removeSource(both, "host/b"); left.Source != "host/a" || len(left.OtherSources) != 0 {
		t.Errorf("the second source is silent, and it is %+v", left)
	}
	if gone := withdraw(both, "host/a", away, now); gone != nil {
		t.Errorf("nobody says it, and it is %+v", gone)
	}
}
