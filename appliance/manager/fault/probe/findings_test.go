package probe

import (
	"slices"
	"testing"

	"roost/appliance/api"
)

// TestFindings: scripts read failed units and disks from a host's record, by these kinds and names.
func TestFindings(t *testing.T) {
	h := newHost(t, nil)
	f := h.begin(h.past)
	f.add("service-failed", "service/cron.service", "cron.service failed")
	f.add("service-restarts", "service/cron.service", "cron.service restarted")
	f.space("filesystem/var", "/var", Space{Blocks: 100, Free: 4, Available: 4})
	f.diskErrors([]disk{{Disk: api.Disk{Serial: "S6X"}, name: "sda", id: "disk/S6X"}}, nil,
		[]DiskError{{"sda", "it does not respond: dead"}, {"dm-1", "its file system has errors"}})
	var got []string
	for _, finding := range Findings(f.end()) {
		got = append(got, finding.Kind+" "+finding.Name)
	}
	slices.Sort(got)
	if want := []string{"disk /dev/dm-1", "disk /dev/sda", "disk /var", "unit cron.service"}; !slices.Equal(got, want) {
		t.Errorf("the findings are %q, want %q", got, want)
	}
}
