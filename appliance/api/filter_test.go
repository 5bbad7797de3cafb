package api

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestFilter(t *testing.T) {
	now := time.Date(2026, 12, 20, 3, 41, 0, 0, time.UTC)
	a := &Alarm{
		Condition: Condition{Kind: "disk-failing", Severity: Major, Text: "4 % of its spare blocks are left"},
		Title:     "Disk is failing",
		Name:      "worker-0/disk/S6X", Raised: now.Add(-26 * time.Hour),
		Acknowledged: &Annotation{By: "operator/anna"},
	}
	for text, want := range map[string]bool{
		"": true, "host:worker-0": true, "host:worker": false, "host:worker*": true, "-host:worker-0": false,
		"HOST:Worker-0 spare":      true,
		"-kind:link-slow since:2d": true, "since:1d": false, "since:2026-12-19": true, "since:2026-12-20": false,
		"spare -blocks":          false,
		"by:anna severity:major": true, "severity:critical": false, "-": true,
	} {
		f, err := ParseFilter(text, now, AlarmKeys)
		if err != nil {
			t.Errorf("%q: %v", text, err)
		} else if got := f.MatchesAlarm(a); got != want {
			t.Errorf("%q chooses the alarm: %v", text, got)
		}
	}
	for _, wrong := range []string{"hosts:x", "host:", "since:", "since:yesterday", "since:-2d", "-since:2d", ":"} {
		if _, err := ParseFilter(wrong, now, AlarmKeys); !Invalid.In(err) {
			t.Errorf("%q: %v", wrong, err)
		}
	}
}

func FuzzFilter(f *testing.F) {
	for _, seed := range []string{"host:worker-0 -kind:link-slow since:2d", "- -- : -: since:9999w", "x* -host:*"} {
		f.Add(seed)
	}
	now := time.Date(2026, 12, 20, 3, 41, 0, 0, time.UTC)
	f.Fuzz(func(t *testing.T, text string) {
		filter, err := ParseFilter(text, now, EntryKeys)
		if err != nil || len(filter.terms) != 1 || filter.terms[0].not || !filter.Since.IsZero() {
			return
		}
		opposite, err := ParseFilter("-"+strings.Join(strings.Fields(text), " -"), now, EntryKeys)
		if err != nil || len(opposite.terms) != 1 { // the text also has a lone minus
			return
		}
		e := &Entry{Time: now, Name: "worker-0"}
		if filter.MatchesEntry(e) == opposite.MatchesEntry(e) {
			t.Errorf("%q and its opposite choose the same", text)
		}
	})
}

// TestOversee: the counts are those of all alarms, and the page is that of the chosen ones.
func TestOversee(t *testing.T) {
	now := time.Date(2026, 12, 20, 3, 41, 0, 0, time.UTC)
	var alarms []*Alarm
	for i := range 250 {
		a := &Alarm{ID: fmt.Sprint("a", i), State: Active, Name: fmt.Sprint("h", i%2),
			Raised: now.Add(-time.Duration(i) * time.Minute)}
		a.Severity = Minor
		a.Entity = fmt.Sprint("host/", i%2, "/disk/", i)
		alarms = append(alarms, a)
	}
	alarms[200].Severity = Critical
	alarms[1].Cause = "a200"
	alarms[3].Shelved = &Annotation{Until: now.Add(time.Hour)}
	alarms[5].State = Cleared
	all := Summarize(alarms, ShowActive, Filter{}.MatchesAlarm, 0, 100, now)
	if all.Active[Minor] != 246 || all.Urgent != 1 || all.Shelved != 1 || all.Cleared != 1 || all.Worst.ID != "a200" ||
		all.Hosts["1"] != 124 || all.Found != 247 || len(all.Items) != 100 || all.Items[0].ID != "a200" ||
		all.Follow["a200"] != 1 {
		t.Errorf("the first page is %+v", all)
	}
	odd, err := ParseFilter("host:h1", now, AlarmKeys)
	if err != nil {
		t.Fatal(err)
	}
	last := Summarize(alarms, ShowActive, odd.MatchesAlarm, 900, 100, now)
	ids := []string{last.Items[0].ID, last.Items[len(last.Items)-1].ID}
	if last.From != 100 || last.Found != 122 || last.Active[Minor] != 246 ||
		!slices.Equal(ids, []string{"a207", "a249"}) {
		t.Errorf("the last page of one host begins after %d of %d, with %q", last.From, last.Found, ids)
	}
}
