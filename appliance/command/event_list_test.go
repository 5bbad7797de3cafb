package command

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"roost/appliance/api"
	"roost/appliance/cli"
)

// TestEventTable checks that events fit a terminal regardless of their text, and that later rows align with the
// first.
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
	raised.Alarm = "1"
	raised.Severity = api.Major
	raised.Kind = "disk-failing"
	raised.Name = "worker-0/disk/S6X"
	taken := entry(2, "acknowledged", "operator/ann", "worker-0: a disk")
	taken.Alarm = "1"
	taken.Kind = "disk-failing"
	taken.Note = "new disk"
	refused := entry(1, "lock host", "operator/bob", "it is locked")
	refused.Result = "conflict"
	refused.Name = "a-host-with-a-very-long-name"
	var out strings.Builder
	last, err := printEvents(&out, []api.Entry{raised, taken, refused}, "table", 80, "")
	if err == nil {
		later := []api.Entry{entry(4, "start update", "operator/ann", ""), raised}
		last, err = printEvents(&out, later, "table", 80, last)
	}
	if err != nil || eventTime(last) != time.Unix(0, at.UnixNano()+4) {
		t.Errorf("%v: the last event is %q", err, last)
	}
	want := `TIME          ENTITY            EVENT
Dec 20 03:37  a-host-with-a-v…  bob: request to lock host was refused: it is lo…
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

func TestEventsInAPipeAreComplete(t *testing.T) {
	reader, pipe, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer reader.Close()
	defer pipe.Close()
	e := api.Entry{Change: "issue certificates", By: "host/3f2a", ByName: "worker-0", Name: "component/ceph"}
	e.Text = strings.Repeat("long ", 40) + "end"
	if got := eventTable([]api.Entry{e}, "table", cli.TerminalWidth(pipe)).Rows[0][2]; got !=
		"worker-0: issue certificates: "+e.Text {
		t.Errorf("the event is %q", got)
	}
}

func TestAuditedEventText(t *testing.T) {
	for _, c := range []struct{ action, name, result, detail, want string }{
		{"lock host", "worker-0", "", "name worker-0", "lock host"},
		{"forget host", "worker-0 (forgotten)", "", "name worker-0", "forget host"},
		{"lock host", "renamed", "", "name worker-0", "lock host: name worker-0"},
		{"approve host", "worker-0", "", "name worker-0, personality worker", "approve host: personality worker"},
		{
			"configure site", "site/config", "invalid", "cannot configure site: dns is invalid",
			"request to configure site was refused: dns is invalid",
		},
		{
			"lock host", "worker-0", "conflict", "cannot lock host worker-0: it runs VMs",
			"request to lock host was refused: it runs VMs",
		},
		{"restore data", "site", "failed", "2 are missing", "request to restore data has failed: 2 are missing"},
	} {
		e := api.Entry{Change: c.action, Name: c.name, Result: c.result, By: "operator/deploy"}
		e.Text = c.detail
		if got := eventText(e); got != "deploy: "+c.want {
			t.Errorf("got %q, want %q", got, "deploy: "+c.want)
		}
	}
}
