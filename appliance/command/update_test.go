package command

import (
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
)

// TestUpdateSchedule lists hosts in starting order, with all times in one zone.
func TestUpdateSchedule(t *testing.T) {
	opens := time.Date(2027, 1, 9, 22, 0, 0, 0, time.FixedZone("+0545", 20700))
	u := &api.Update{
		WaitsFor: api.WaitsForWindow, Reason: "the window opens " + opens.Format(startFormat) + "; wait",
		Hosts: []api.HostUpdate{
			{Name: "d", State: "waiting"}, {Name: "c", State: "waiting", ExpectedStart: opens.Add(time.Hour)},
			{Name: "b", State: "waiting", ExpectedStart: opens},
			{Name: "a", State: "done", Started: opens.Add(-time.Hour)},
		},
	}
	rows := updateTable(u).Rows
	order := ""
	for _, row := range rows {
		order += row[3]
	}
	want := "the window opens " + strings.TrimPrefix(rows[1][7], "~") + "; wait"
	if got := waitReason(u); order != "abcd" || got != want {
		t.Errorf("the reason is %q, and the rows are %q", got, rows)
	}
}
