package command

import (
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/catalogue"
	"roost/appliance/spec"
)

// TestAlarmTable checks that the most severe alarms come first, and that the state shows which need no attention.
func TestAlarmTable(t *testing.T) {
	now := time.Date(2026, 12, 20, 3, 0, 0, 0, time.UTC)
	alarm := func(severity api.Severity, kind string, state api.State, age time.Duration) api.Alarm {
		return api.Alarm{
			Condition: api.Condition{Severity: severity, Kind: kind, Text: "x\x1b[2J"}, State: state,
			Raised: now.Add(-age),
		}
	}
	shelved := alarm(api.Major, "shelved", api.Active, 3*time.Hour)
	shelved.Shelved = &api.Annotation{Until: now.Add(-time.Second)}
	taken := alarm(api.Major, "taken", api.Active, 50*time.Hour)
	taken.Acknowledged = &api.Annotation{By: "operator/ann"}
	table := alarmTable([]api.Alarm{
		alarm(api.Critical, "over", api.Cleared, time.Minute), alarm(api.Minor, "small", api.Active, 0), taken, shelved,
		alarm(api.Critical, "large", api.Active, 5*time.Minute),
	}, now)
	want := [][]string{
		{"critical", "large", "active", "5m"}, {"major", "shelved", "active", "3h"},
		{"major", "taken", "acknowledged by ann", "2d"},
		{"minor", "small", "active", "0s"}, {"critical", "over", "cleared", "60s"},
	}
	for i, row := range table.Rows {
		if got := []string{row[0], row[1], row[3], row[4]}; !slices.Equal(got, want[i]) {
			t.Errorf("row %d is %q, want %q", i, got, want[i])
		}
		if row[6] != `x\x1b[2J` || row[7] != "roost alarm explain "+row[1] {
			t.Errorf("row %d says %q, and next %q", i, row[6], row[7])
		}
	}
}

// TestWithDisabled disables and enables alarm kinds that also have other overrides.
func TestWithDisabled(t *testing.T) {
	have := spec.Alarms{"disk-worn": {After: "1h"}, "link-unstable": {Off: "old cables"}}
	for _, test := range []struct {
		kind, reason string
		keep         bool
		want         spec.Alarms
	}{
		{
			"disk-worn", "replaced", false,
			spec.Alarms{"disk-worn": {After: "1h", Off: "replaced"}, "link-unstable": {Off: "old cables"}},
		},
		{"link-unstable", "", false, spec.Alarms{"disk-worn": {After: "1h"}}},
		// the site has it off, this host on
		{"link-unstable", "", true, spec.Alarms{"disk-worn": {After: "1h"}, "link-unstable": {}}},
	} {
		if got := withDisabled(have, test.kind, test.reason, test.keep); !reflect.DeepEqual(got, test.want) {
			t.Errorf("%s: %+v, want %+v", test.kind, got, test.want)
		}
	}
	if have["link-unstable"].Off == "" {
		t.Error("the alarms that stood are changed, too")
	}
}

func TestAlarmTableNamesCustomAlarms(t *testing.T) {
	now := time.Now()
	leak := api.Alarm{
		Condition: api.Condition{
			Kind: "custom", Entity: "host/a/person/leak", Severity: api.Minor, Text: "water",
			CustomRemedy: "Call facilities.",
		},
		Name: "worker-0/person/leak", State: api.Active, Acknowledged: &api.Annotation{By: "operator/ann"},
		Raised: now.AddDate(5, 0, 0), Changed: now.Add(-time.Hour), // the clock was corrected an hour ago
	}
	off := api.Alarm{
		Condition: api.Condition{Kind: "host-offline", Entity: "host/b", Severity: api.Major, Text: "worker-1: silent"},
		Name:      "worker-1", State: api.Active, Raised: now, Consequences: []string{"ceph-copies-missing"},
	}
	var out strings.Builder
	if err := alarmTable([]api.Alarm{leak, off}, now).Print(&out, "table"); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		"minor leak acknowledged by ann 60m worker-0: water Call facilities.",
		"0s worker-1: silent (causes ceph-copies-missing)",
	} {
		if !strings.Contains(strings.Join(strings.Fields(out.String()), " "), want) {
			t.Errorf("no %q in\n%s", want, &out)
		}
	}
}

func TestAlarmKindsMarksPlannedOnes(t *testing.T) {
	t.Setenv("HOME", t.TempDir())
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	var out strings.Builder
	c := alarmKindsCommand()
	c.SetOut(&out)
	c.SetArgs([]string{})
	if err := c.ExecuteContext(t.Context()); err != nil {
		t.Fatal(err)
	}
	lines := strings.Split(out.String(), "\n")[1:]
	for i, k := range catalogue.All() {
		if strings.Contains(lines[i], "(planned") != k.Planned {
			t.Errorf("%s is planned: %v; its line is %q", k.ID, k.Planned, lines[i])
		}
	}
}

func TestAlarmInItsQuietTimeIsClearing(t *testing.T) {
	now := time.Now()
	var out strings.Builder
	err := alarmTable([]api.Alarm{{State: api.Active, Raised: now, QuietSince: now}}, now).Print(&out, "table")
	if err != nil || !strings.Contains(out.String(), "clearing") {
		t.Errorf("the table is\n%s%v", &out, err)
	}
}

func TestExplainRetiredAlarm(t *testing.T) {
	s := newEarlierSite(t, release04)
	for kind, retired := range map[string]bool{"firewall-off": true, "disk-failing": false} {
		out, _, err := s.execute(Alarm(), "explain", kind)
		s.check(err)
		if strings.Contains(out, "no longer raises") != retired || !strings.Contains(out, "What to do:") {
			t.Errorf("%s is explained as:\n%s", kind, out)
		}
	}
}
