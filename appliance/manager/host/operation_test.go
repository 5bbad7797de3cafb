package host

import (
	"fmt"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/operation"
)

// TestOperationResults starts an operation on a host, and then changes the host so that the operation ends.
func TestOperationResults(t *testing.T) {
	type edit = func(*api.Host)
	approve := func(h *api.Host) {
		h.Phase = api.Installing
		h.Approval = &api.Approval{By: "operator/ann"}
	}
	lock := func(h *api.Host) { h.Lock = &api.Lock{ID: "1"} }
	moveDisks := func(h *api.Host) {
		h.Lock = &api.Lock{ID: "1", MoveDisks: true, Temporary: true}
		h.OpenStack = &api.OpenStackStatus{Hypervisor: true}
		h.OpenStack.LocalDisks.Count = 1
	}
	unlock := func(h *api.Host) { h.Lock = nil }
	restart := func(h *api.Host) { h.Restart = &api.Restart{ID: "1"} }
	shutdown := func(h *api.Host) { h.Restart = &api.Restart{ID: "2", Off: true} }
	rollback := func(h *api.Host) { h.Software.Rollback = "3" }
	phase := func(phase api.UpdatePhase) edit {
		return func(h *api.Host) { h.Software = api.Software{Phase: phase} }
	}
	encryption := func(state api.EncryptionState) edit {
		return func(h *api.Host) { h.Encryption = &api.Encryption{State: state} }
	}
	for name, c := range map[string]struct {
		observe    func(*api.Host) *operation.Observation
		start, end edit
		want       string
	}{
		"installed": {installationOf, approve, func(h *api.Host) { h.Phase = api.InService }, "<nil>"},
		"locked":    {lockOf, lock, func(h *api.Host) { h.Administrative = api.Locked }, "<nil>"},
		"unlocked":  {lockOf, lock, unlock, "the host was unlocked"},
		"disks moved": {lockOf, moveDisks, func(h *api.Host) {
			h.Lock = nil
			h.OpenStack.LocalDisks.Count = 0
		}, "<nil>"},
		"disks not moved": {lockOf, moveDisks, unlock, "the host was unlocked"},
		"restarted":       {restartOf, restart, func(h *api.Host) { h.Restart = nil }, "<nil>"},
		"shut down": {
			restartOf, restart, func(h *api.Host) { h.Restart = &api.Restart{ID: "2", Off: true} },
			"a shutdown has replaced it",
		},
		"off":          {powerOffOf, shutdown, func(h *api.Host) { h.Availability = api.Offline }, "<nil>"},
		"not off":      {powerOffOf, shutdown, restart, "a restart has replaced it"},
		"rolling back": {rollbackOf, rollback, phase(api.UpdateRollingBack), operation.ErrUndecided.Error()},
		"rolled back":  {rollbackOf, rollback, phase(api.UpdateRolledBack), "<nil>"},
		"refused":      {rollbackOf, rollback, phase(api.UpdateRefused), "the host has not rolled back"},
		"encrypted":    {conversionOf, encryption(api.Encrypting), encryption(api.Encrypted), "<nil>"},
		"not encrypted": {
			conversionOf, encryption(api.EncryptionPending), encryption(api.Unencrypted),
			"the host is not encrypted; see roost host show a",
		},
		"not reported": {
			conversionOf, encryption(api.Encrypting), func(h *api.Host) { h.Encryption = nil },
			operation.ErrUndecided.Error(),
		},
	} {
		h := &api.Host{ID: "id", Name: "a", Phase: api.InService}
		c.start(h)
		seen := c.observe(h)
		c.end(h)
		if seen == nil || c.observe(h) != nil {
			t.Errorf("%s: it is %+v, and then %+v", name, seen, c.observe(h))
		} else if got := fmt.Sprint(resultOn(h, seen.Operation)); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestFailedInstallationIsAFailedOperation(t *testing.T) {
	h := &api.Host{Phase: api.Installing}
	h.Approval = &api.Approval{}
	h.Availability = api.Failed
	h.Reason = "the disk is not empty"
	if seen := installationOf(h); seen.Error != h.Reason {
		t.Errorf("got %+v", seen)
	}
}

func TestRestartOfOfflineHostIsBlocked(t *testing.T) {
	for lastSeen, want := range map[int64]string{1: "the host is offline; see roost host show a", 3: ""} {
		h := &api.Host{Name: "a"}
		h.Availability = api.Offline
		h.Restart = &api.Restart{ID: "1", Time: time.Unix(2, 0)}
		h.LastSeen = time.Unix(lastSeen, 0)
		if got := restartOf(h).Blocker; got != want {
			t.Errorf("last seen at %d: got %q, want %q", lastSeen, got, want)
		}
	}
}
