package command

import (
	"strings"
	"testing"

	"roost/appliance/api"
)

func TestUpdatesTable(t *testing.T) {
	var out strings.Builder
	err := updatesTable([]api.Update{
		{
			ID:      "1",
			Release: api.Release{Name: "edge", Version: "1"},
			State:   api.Done,
			Hosts:   []api.HostUpdate{{State: "done"}, {State: "skipped"}},
			By:      "operator/ann",
		},
		{
			ID:      "2",
			Release: api.Release{Name: "edge", Version: "2"},
			State:   api.Running,
			Hosts:   []api.HostUpdate{{State: "running"}},
		},
	}).Print(&out, "table")
	lines := strings.Split(out.String(), "\n")
	if err != nil || len(lines) < 3 || !strings.HasPrefix(lines[1], "2 ") || !strings.Contains(lines[2], "1/2") {
		t.Errorf("%v\n%s", err, out.String())
	}
}
