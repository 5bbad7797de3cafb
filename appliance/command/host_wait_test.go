package command

import (
	"testing"

	"roost/appliance/api"
	"roost/appliance/command/follow"
)

// TestCanceledRequests checks that a wait does not outlast the request that it waits for.
func TestCanceledRequests(t *testing.T) {
	h := &api.Host{}
	h.Availability = api.Available
	if isLocked(h).Failure == nil || poweredOff(h).Failure == nil {
		t.Error("the wait continues without a request")
	}
	h.Lock = &api.Lock{}
	h.Restart = &api.Restart{Off: true}
	for _, progress := range []follow.Progress{isLocked(h), poweredOff(h)} {
		if progress.Done || progress.Failure != nil {
			t.Errorf("the wait for a pending request ends with %+v", progress)
		}
	}
}
