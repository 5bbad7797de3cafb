package catalogue

import (
	"encoding/json"
	"strings"
	"testing"

	"roost/appliance/spec"
)

func alarmsOf(t *testing.T, text string) (alarms spec.Alarms) {
	t.Helper()
	if err := json.Unmarshal([]byte(text), &alarms); err != nil {
		t.Fatal(err)
	}
	return alarms
}

// TestChange gives a site limits of its own.
func TestChange(t *testing.T) {
	alarms := alarmsOf(t, `{
		"filesystem-full": {"limit": 90, "worse": 97, "after": "5m", "quiet": "1h"},
		"memory-short": {"limit": 97, "worse": 2},
		"clock-apart": {"limit": 0.2},
		"link-unstable": {"severity": "critical"},
		"ceph-full": {"severity": "critical"},
		"disk-worn": {"off": "all disks are replaced in March"}
	}`)
	if err := Check(alarms, nil); err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct {
		kind  string
		value float64
		have  Severity
		want  Severity
	}{
		{"filesystem-full", 89, "", ""},
		{"filesystem-full", 90, "", Major},
		{"filesystem-full", 96, "", Major},
		{"filesystem-full", 97, "", Critical},
		{"filesystem-full", 86, Major, Major},
		{"filesystem-full", 84, Major, ""},
		{"memory-short", 99, Major, ""}, // it can end, although the limit is so high
		{"clock-apart", 0.15, Minor, Minor},
		{"clock-apart", 0.05, Minor, ""},
		{"ceph-full", 85, "", Critical},
	} {
		kind, _ := Of(alarms, test.kind)
		if got := kind.Evaluate(test.value, test.have); got != test.want {
			t.Errorf("%s: %g after %q is %q, want %q", test.kind, test.value, test.have, got, test.want)
		}
	}
	full, _ := Of(alarms, "filesystem-full")
	if text := full.Explain(); !strings.Contains(text, "at least 90 % used") ||
		!strings.Contains(text, "after 5 minutes") {
		t.Errorf("the site's own values are not explained:\n%s", text)
	}
	worn, _ := Of(alarms, "disk-worn")
	if text := worn.Explain(); !strings.Contains(text, "Switched off   all disks are replaced in March") {
		t.Errorf("nobody learns that it is off:\n%s", text)
	}
	if same, _ := Get("filesystem-full"); same.Limit.Value != 85 || same.Worse.Limit != 95 {
		t.Errorf("the change of a site changes the catalogue: %+v", same)
	}
}

// TestRefusedChange: what makes no sense is refused with the field and what to write instead.
func TestRefusedChange(t *testing.T) {
	for text, want := range map[string]string{
		`{"filesystem-full": {"limit": 200}}`:            "cannot change alarm filesystem-full (alarms): 200 is not a valid limit: want more than 0 and up to 100 % used",
		`{"filesystem-full": {"limit": 96}}`:             "it becomes critical at 95, which is not beyond its first limit, 96; set both limit and worse",
		`{"filesystem-full": {"worse": 80}}`:             "it becomes critical at 80",
		`{"memory-short": {"worse": 50}}`:                "which is not beyond its first limit, 10",
		`{"filesystem-full": {"limit": 0}}`:              "0 is not a valid limit",
		`{"filesystem-ful": {"limit": 90}}`:              `there is no alarm "filesystem-ful"; did you mean filesystem-full?`,
		`{"tired": {"limit": 90}}`:                       "roost alarm kinds lists all",
		`{"filesystem-full": {"off": "it is annoying"}}`: "it cannot be switched off (off)",
		`{"administrator-single": {"off": "so what"}}`:   "it cannot be switched off (off)",
		`{"disk-worn": {"off": " "}}`:                    "want one line",
		`{"disk-failing": {"limit": 3}}`:                 "it measures no value",
		`{"disk-slow": {"worse": 300}}`:                  "it has no second threshold",
		`{"memory-short": {"limit": 100}}`:               "100 is not a valid limit",
		`{"filesystem-full": {"after": "5"}}`:            `after is "5": want a duration from 0s to 24h, for example 5m`,
		`{"filesystem-full": {"quiet": "0s"}}`:           `quiet is "0s"`,
		`{"filesystem-full": {"after": "1000h"}}`:        `after is "1000h"`,
		`{"filesystem-full": {"severity": "severe"}}`:    `severity is "severe": want warning, minor, major or critical`,
		`{"custom": {"severity": "minor"}}`:              "its source sets",
	} {
		alarms := alarmsOf(t, text)
		err := Check(alarms, nil)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", text, err, want)
		}
		if Check(alarms, alarms) != nil {
			t.Errorf("%s: it was accepted by another release, and is in the way of other changes", text)
		}
		for id := range alarms {
			if kind, known := Of(alarms, id); known && kind.Off != "" {
				t.Errorf("%s: it is used all the same", text)
			}
		}
	}
}

// FuzzChange: whatever a configuration says, what is accepted can be raised, can end, and can be explained.
func FuzzChange(f *testing.F) {
	f.Add([]byte(`{"filesystem-full": {"limit": 90, "worse": 97, "after": "5m", "quiet": "1h", "severity": "minor"}}`))
	f.Add([]byte(`{"memory-short": {"limit": 99.9}, "disk-worn": {"off": "x"}}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		var alarms spec.Alarms
		if json.Unmarshal(text, &alarms) != nil || Check(alarms, nil) != nil {
			return
		}
		for id := range alarms {
			kind, known := Of(alarms, id)
			if !known || kind.Explain() == "" || kind.After < 0 || kind.Quiet <= 0 {
				t.Fatalf("%s: accepted as %+v", text, kind)
			}
			if l := kind.Limit; l != nil {
				best := 0.0
				if l.Below {
					best = 1e300
				}
				if l.Below && l.isPercentage() {
					best = 100
				}
				if kind.Evaluate(best, kind.Severity) != "" || kind.Evaluate(l.Value, "") == "" {
					t.Fatalf("%s: it never begins, or never ends", text)
				}
			}
		}
	})
}
