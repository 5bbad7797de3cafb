package command

import (
	"testing"

	"roost/appliance/api"
)

// TestUnlockWaitsForWorkloads: a host is available throughout a lock, so that alone shows nothing.
func TestUnlockWaitsForWorkloads(t *testing.T) {
	h := &api.Host{}
	h.Availability = api.Available
	h.Cordoned = true
	if resumed(h).Done || disksMoved(h).Done {
		t.Error("the wait ends before the host has followed the unlock")
	}
	h.Cordoned = false
	if !resumed(h).Done || !disksMoved(h).Done {
		t.Error("the wait does not end")
	}
}
