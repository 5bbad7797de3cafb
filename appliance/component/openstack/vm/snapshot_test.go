package vm

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"roost/appliance/component/openstack/session/sessiontest"
)

// TestRebuild sees each state that nova records in the rebuild of a stopped VM.
func TestRebuild(t *testing.T) {
	for _, last := range []string{"stopped", "active", "error"} {
		states := [][2]string{{"stopped", "rebuilding"}, {"active", ""}, {"active", "powering-off"}, {last, ""}}
		var requests atomic.Int64
		nova := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			now := states[min(int(requests.Add(1)), len(states))-1]
			fmt.Fprintf(w, `{"server": {"OS-EXT-STS:vm_state": %q, "OS-EXT-STS:task_state": %q}}`, now[0], now[1])
		}))
		t.Cleanup(nova.Close)
		c := &client{site: sessiontest.At(nova.URL, "")}
		if err := c.rebuild(t.Context(), &server{ID: "web"}, &image{}); (err == nil) != (last == "stopped") {
			t.Errorf("the VM ends %s, and the result is %v", last, err)
		}
	}
}
