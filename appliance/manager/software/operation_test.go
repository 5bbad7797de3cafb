package software

import (
	"fmt"
	"testing"

	"roost/appliance/api"
	"roost/appliance/store"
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
		op := operationOf(&c.update, nil)
		if got := fmt.Sprintf("%s %v %s", op.Status(), op.Cancelable, op.Describe()+op.Error); got != c.want {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
}

func TestCanceledUpdateAwaitsHostInProgress(t *testing.T) {
	m, s, _ := cloudSite(t)
	write(t, s, func(tx *store.Tx) {
		store.Updates().Put(tx, &api.Update{
			Schema: 1, ID: tx.NextID(), State: api.Running, Release: api.Release{Digest: "new"},
			Hosts: []api.HostUpdate{{Host: "w0", Name: "w0", State: running}, {Host: "c0", Name: "c0", State: waiting}},
		})
	})
	changeHosts(t, s, func(h *api.Host) {
		h.Software.Attempt = "1"
		h.Software.Attempted = "1"
		h.Software.Phase = api.UpdateArmed
	}, "w0")
	op, err := m.cancelOperation(t.Context(), store.Actor{Name: "ann"}, "latest")
	if err != nil {
		t.Fatal(err)
	}
	const reason = "aborted by ann: 1 skipped, 1 in progress; a host that has begun completes its update unless its " +
		"restart is blocked"
	if op.Status() != "canceling" || op.Step != "completing the update of w0" || op.Error != reason {
		t.Errorf("got %+v", op)
	}
	for _, c := range []struct {
		phase api.UpdatePhase
		want  string
	}{{api.UpdateTrial, "canceling"}, {api.UpdateCommitted, "canceled"}, {api.UpdateRollingBack, "canceled"}} {
		changeHosts(t, s, func(h *api.Host) { h.Software.Phase = c.phase }, "w0")
		write(t, s, func(tx *store.Tx) {
			if got := updateOperations(tx)[0].Status(); got != c.want {
				t.Errorf("in phase %s, it is %s", c.phase, got)
			}
			if u := store.Updates().Last(tx); u.State != api.Done || count(u, skipped) != 2 {
				t.Errorf("the record is %+v", u)
			}
		})
	}
	changeHosts(t, s, func(h *api.Host) { h.Software.Phase = api.UpdateArmed }, "w0")
	write(t, s, func(tx *store.Tx) {
		store.Updates().Put(tx, &api.Update{Schema: 1, ID: tx.NextID(), State: api.Running})
	})
	write(t, s, func(tx *store.Tx) {
		if got := updateOperations(tx)[0]; got.ID != op.ID || !got.HasEnded() {
			t.Errorf("during a later update, it is %+v", got)
		}
	})
}
