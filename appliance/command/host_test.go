package command

import (
	"strings"
	"testing"

	"roost/appliance/api"
)

func TestHostTable(t *testing.T) {
	table := hostTable([]api.Host{
		{Name: "worker-10"}, {Name: "worker-2"},
		{
			Name:         "new-1",
			HostHardware: api.HostHardware{MACs: []string{"52:54:00:00:00:01"}, Serial: "SN7"},
			HostStatus:   api.HostStatus{Addresses: []string{"10.77.0.130"}},
		},
	})
	var out strings.Builder
	if err := table.Print(&out, "wide"); err != nil {
		t.Fatal(err)
	}
	lines := strings.Split(out.String(), "\n")
	if !strings.Contains(strings.Join(strings.Fields(lines[1]), " "), "52:54:00:00:00:01 SN7 10.77.0.130") ||
		!strings.HasPrefix(lines[2], "worker-2 ") || !strings.HasPrefix(lines[3], "worker-10 ") {
		t.Errorf("got\n%s", &out)
	}
}
