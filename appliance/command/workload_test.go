package command

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
)

func TestWorkloadTable(t *testing.T) {
	var out strings.Builder
	err := workloadTable(&api.Workloads{Items: []api.Workload{{
		Kind: "vm", Name: "db\x1b[2J", Project: "shop", Host: "a", State: "active", Task: "migrating",
		Alarms: []api.WorkloadAlarm{{Name: "slow"}},
		Migration: &api.Migration{
			Type: "live-migration", Source: "a", Target: "b", Status: "running",
			MemoryTotal: 400, MemoryProcessed: 500, MemoryRemaining: 100,
		},
	}}}).Print(&out, "table")
	const want = "active, migrating  -         live-migration from a to b: running, 75 %  slow\n"
	if err != nil || !strings.HasSuffix(out.String(), want) || strings.Contains(out.String(), "\x1b") {
		t.Errorf("%q: %v", out.String(), err)
	}
}

func TestWorkloadTableHasRestarts(t *testing.T) {
	var out strings.Builder
	err := workloadTable(&api.Workloads{Items: []api.Workload{
		{Kind: "pod", Name: "web", State: "Error", Restarts: 3, Restarted: time.Now().Add(-time.Hour)},
	}}).Print(&out, "table")
	if err != nil || !regexp.MustCompile(`STATE +RESTARTS .*\n.* Error +3 \(1h\w+ ago\)`).MatchString(out.String()) {
		t.Errorf("%s: %v", &out, err)
	}
}
