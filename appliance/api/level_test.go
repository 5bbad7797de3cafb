package api_test

import (
	"slices"
	"strings"
	"testing"

	"roost/appliance/api"
)

// TestRelease04Features pins the names that a controller of release 0.4 looks for in a report. It also reads reset,
// time-zones, ptp, and the names of groups and directories, which only the hosts that have them may send.
func TestRelease04Features(t *testing.T) {
	want := []string{
		"alarm", "ceph-disks", "change-recipe", "devices", "encrypted-kubernetes", "fencing", "firewall", "hypervisors",
		"journal-ranges", "lock", "move-disks", "netplan", "network", "placement", "rollouts", "settings", "shutdown",
		"site-shutdown", "staging", "verify",
	}
	if got := strings.Fields(api.Release04Features); !slices.Equal(got, want) {
		t.Errorf("every host sends %q, want %q", got, want)
	}
}
