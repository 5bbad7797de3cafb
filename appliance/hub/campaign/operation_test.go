package campaign

import (
	"fmt"
	"testing"

	"roost/appliance/api"
)

func TestOperation(t *testing.T) {
	const step = "wave 1, 1 of 4 sites have finished (25 %)"
	for _, c := range []struct {
		state        api.State
		reason, want string
	}{
		{api.Running, "", "running true " + step},
		{api.Stopped, "a canary failed", "paused true " + step + ": a canary failed; see roost campaign status 7"},
		{api.Done, "", "done false "},
		{api.Done, "1 site failed", "failed false 1 site failed"},
		{api.Aborted, "aborted by ann", "canceled false aborted by ann"},
	} {
		op := Operation(api.Campaign{
			ID: "7", State: c.state, Reason: c.reason, Wave: 1,
			Progress: []map[api.TaskState]int{{api.TaskDone: 1}, {api.TaskUpdating: 3}},
		})
		if got := fmt.Sprintf("%s %v %s", op.Status(), op.Cancelable, op.Describe()+op.Error); got != c.want {
			t.Errorf("%s: got %q, want %q", c.state, got, c.want)
		}
	}
}
