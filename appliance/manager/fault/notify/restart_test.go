package notify

import (
	"slices"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/store"
)

// TestPlannedRestartNotifiesNoReceiver restarts one of three controllers. Its consequence outlasts all delays.
func TestPlannedRestartNotifiesNoReceiver(t *testing.T) {
	for _, recovers := range []bool{true, false} {
		r := newRig(t)
		in := newInbox(t, "")
		r.add("office", api.Receiver{Type: api.Webhook, URL: in.URL})
		h := &api.Host{ID: "a", Phase: api.InService, Personality: "controller"}
		risk := []api.Condition{{Kind: "quorum-at-risk", Entity: "site", Severity: api.Major, Text: "cannot reach a"}}
		pass := func(d time.Duration, availability, component api.State) {
			h.Availability = availability
			h.Components = []api.Component{{Name: "ceph", State: component, Since: r.clock}}
			r.update(func(tx *store.Tx) {
				store.Hosts().Put(tx, h)
				tx.Reconcile("test", "site", risk)
			})
			r.after(d, 30*time.Second)
		}
		h.Restart = &api.Restart{}
		pass(5*time.Minute, api.Offline, api.Ready)
		h.Restart = nil
		pass(2*time.Minute, api.Starting, api.Starting)
		pass(time.Minute, api.Available, api.Ready)
		want := []string{"raised"}
		if recovers {
			risk = nil
			want = nil
		}
		if changes, _ := in.take(t); len(changes) > 0 {
			t.Errorf("during the restart the receiver gets %q", changes)
		}
		pass(10*time.Minute, api.Available, api.Ready)
		if changes, _ := in.take(t); !slices.Equal(changes, want) {
			t.Errorf("after the restart the receiver gets %q, want %q", changes, want)
		}
	}
}
