package control

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/spec"
)

// TestReferenceSites compares the manual's memory for VMs with what Nova offers on a new site.
func TestReferenceSites(t *testing.T) {
	page, err := os.ReadFile("../../docs/start/sizing.md")
	if err != nil {
		t.Fatal(err)
	}
	offered := func(osds int) int {
		h := &api.Host{Name: "one", Personality: "all-in-one"}
		h.Memory = 32 << 30 / 100 * 97
		c := &spec.Config{}
		c.OpenStack = &spec.OpenStack{}
		if osds > 0 {
			c.Ceph = &spec.Ceph{Disks: make([]spec.CephDisk, osds)}
		}
		return offeredMemory(h, &api.Placement{AutoOSDMemory: true, AutoMemoryOverhead: true, CapOSDMemory: true}, c)
	}
	// With several hosts, one is away during a failure or an update.
	row := fmt.Sprintf("| Memory for all VMs | %d GiB | %d GiB | %d GiB | %d GiB, less twice the largest VM |",
		offered(0)>>10, offered(3)>>10, offered(2)>>10, 2*offered(1)>>10)
	if !strings.Contains(string(page), row) {
		t.Errorf("the reference sites do not have the row %q", row)
	}
}
