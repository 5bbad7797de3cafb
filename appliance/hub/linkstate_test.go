package hub_test

import (
	"testing"

	"roost/appliance/api"
)

// TestLinkState asks the hub as a controller without quorum does, which has no link itself.
func TestLinkState(t *testing.T) {
	t.Parallel()
	f := startHub(t, "")
	active := f.sites("shops", 1)[0]
	awaitLinked(t, active, true)
	standby := active.Copy(active.Authority)
	awaitState := func(connected bool) {
		t.Helper()
		await(t, "state of the link", func() (*api.LinkState, bool) {
			state, err := standby.Manager.LinkState(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			return state, state.Connected == connected
		})
	}
	awaitState(true)
	active.Stop()
	awaitState(false)
}
