package command

import (
	"fmt"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"roost/appliance/api"
)

// TestEventTable: what happened fits a terminal, whatever hosts and programs write into it, and later lines stand below
// the first.
func TestEventTable(t *testing.T) {
	at := time.Date(2026, 12, 20, 3, 37, 0, 0, time.Local)
	entry := func(n int, change, by, text string) api.Entry {
		e := api.Entry{
			ID: fmt.Sprintf("%016x01", at.UnixNano()+int64(n)), Time: at, Change: change, By: by, Name: "worker-0",
		}
		e.Text = text
		return e
	}
	raised := entry(3, "raised", "", "worker-0: disk S6X\x1b[2J has 4 % of its spare blocks left, its limit is 10 %")
	raised.Alarm, raised.Severity, raised.Kind, raised.Name = "1", api.Major, "disk-failing", "worker-0/disk/S6X"
	taken := entry(2, "acknowledged", "operator/ann", "worker-0: a disk")
	taken.Alarm, taken.Kind, taken.Note = "1", "disk-failing", "new disk"
	refused := entry(1, "lock host", "operator/bob", "it is locked")
	refused.Result, refused.Name = "conflict", "a-host-with-a-very-long-name"
	var out strings.Builder
	last, err := printEvents(&out, []api.Entry{raised, taken, refused}, "table", "")
	if err == nil {
		last, err = printEvents(&out, []api.Entry{entry(4, "start update", "operator/ann", ""), raised}, "table", last)
	}
	if err != nil || happened(last) != time.Unix(0, at.UnixNano()+4) {
		t.Errorf("%v: the last event is %q", err, last)
	}
	want := `TIME          ON                EVENT
Dec 20 03:37  a-host-with-a-v…  bob: refused to lock host: it is locked
Dec 20 03:37  worker-0          ann: acknowledged disk-failing: new disk
Dec 20 03:37  worker-0          major: disk S6X\x1b[2J has 4 % of its spare blo…
Dec 20 03:37  worker-0          ann: start update
`
	if out.String() != want {
		t.Errorf("it prints\n%s\nwant\n%s", &out, want)
	}
	for line := range strings.Lines(out.String()) {
		if utf8.RuneCountInString(line) > 81 {
			t.Errorf("longer than 80 columns: %s", line)
		}
	}
}
