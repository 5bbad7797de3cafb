package command

import (
	"encoding/json"
	"strings"
	"testing"
	"time"
	"unicode"

	"roost/appliance/api"
)

// FuzzWriteLine: whatever programs write into a journal, the terminal gets text, and each line begins with its time.
func FuzzWriteLine(f *testing.F) {
	f.Add("nova-compute", "one\ntwo\t\x1b[2J\x9b1m\u202e\xff")
	f.Add("\x1b]0;title\a", "\r\n\n")
	f.Fuzz(func(t *testing.T, source, message string) {
		line := &api.JournalLine{Time: time.Unix(1e9, 0), Source: source, Message: message, PID: 7}
		var text, object strings.Builder
		if err := writeLine(&text, line, "text"); err != nil {
			t.Fatal(err)
		}
		for _, r := range text.String() {
			if r != '\n' && r != '\t' && !unicode.IsPrint(r) {
				t.Errorf("%q reaches the terminal in %q", r, &text)
			}
		}
		if err := writeLine(&object, line, "json"); err != nil || !json.Valid([]byte(object.String())) {
			t.Errorf("%v: %q", err, &object)
		}
	})
}

// TestLogsHint checks the command that is suggested for an unhealthy host.
func TestLogsHint(t *testing.T) {
	host := func(state api.State, components ...api.Component) *api.Host {
		return &api.Host{
			Name: "c", Phase: api.InService, Components: components,
			HostStatus: api.HostStatus{Availability: state},
		}
	}
	sick := api.Component{Name: "openstack-controller", State: api.Failed}
	for _, test := range []struct {
		host *api.Host
		want string
	}{
		{host(api.Available), ""},
		{host(api.Offline, sick), ""},
		{host(api.Failed), "roost host logs c --priority warning"},
		{
			host(api.Failed, api.Component{Name: "ceph", State: api.Ready}, sick),
			"roost host logs c --component openstack --priority warning",
		},
	} {
		if got := logsHint(test.host); got != test.want {
			t.Errorf("%+v: %q, want %q", test.host, got, test.want)
		}
	}
}
