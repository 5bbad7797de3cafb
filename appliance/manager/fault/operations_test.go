package fault

import (
	"testing"

	"roost/appliance/api"
	"roost/test/scenario"
)

func TestStuckOperationClears(t *testing.T) {
	facts := &Facts{Operations: []api.Operation{{Kind: "join", Subject: "c2", Blocker: "it is offline"}}}
	for at, list := range facts.Conditions() {
		if len(list) == 0 || list[0].Kind != "operation-stuck" {
			continue
		}
		ended := &Facts{Current: map[string]api.Severity{list[0].Kind + " " + list[0].Entity: list[0].Severity}}
		if left, reported := ended.Conditions()[at]; !reported || len(left) > 0 {
			t.Errorf("after the operation, its scope is reported: %v, with %v", reported, left)
		}
		return
	}
	t.Error("the blocked operation raises no alarm")
}

func TestPendingUpgradeOfCeph(t *testing.T) {
	for kind, want := range map[string]string{api.PendingUpgrade: "ceph-upgrade-pending", api.Upgrade: ""} {
		got := ""
		for _, list := range (&Facts{Operations: []api.Operation{{Kind: kind, Step: "waiting"}}}).Conditions() {
			for _, c := range list {
				if c.Entity == "ceph" {
					got += c.Kind
					scenario.SawAlarm(t, c.Kind)
				}
			}
		}
		if got != want {
			t.Errorf("the operation %s raises %q", kind, got)
		}
	}
}
