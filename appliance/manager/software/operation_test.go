package software

import (
	"fmt"
	"testing"

	"roost/appliance/api"
)

func TestUpdateAsOperation(t *testing.T) {
	for _, c := range []struct {
		update api.Update
		second string // state of the second host; the first is done
		want   string
	}{
		{api.Update{State: api.Running}, running, "running true updating b (50 %)"},
		{
			api.Update{State: api.Running, WaitsFor: api.WaitsForSoak, Reason: "soaking"}, waiting,
			"running true soaking (50 %)",
		},
		{api.Update{State: api.Running, Reason: "an alarm"}, waiting, "blocked true waiting (50 %): an alarm"},
		{
			api.Update{State: api.Paused, Reason: "b failed"}, failed,
			"paused true paused (50 %): b failed; see roost update status",
		},
		{api.Update{State: api.Done}, done, "done false "},
		{api.Update{State: api.Done, Reason: "1 done, 1 failed"}, failed, "failed false 1 done, 1 failed"},
		{api.Update{State: api.Done, Reason: "ended", ReasonCode: api.CodeAborted}, skipped, "canceled false ended"},
	} {
		c.update.Hosts = []api.HostUpdate{{Name: "a", State: done}, {Name: "b", State: c.second}}
		op := operationOf(&c.update)
		if got := fmt.Sprintf("%s %v %s", op.Status(), op.Cancelable, op.Describe()+op.Error); got != c.want {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
}
