package fence

import (
	"testing"
	"time"

	"roost/appliance/api"
)

func TestHangingBMCsTakeTurns(t *testing.T) {
	s := &site{now: time.Unix(1e9, 0), ids: []string{"a", "b", "c"}, hosts: map[string]*host{}}
	since := s.now.Add(-time.Hour)
	for _, id := range s.ids {
		s.hosts[id] = &host{
			Host: &api.Host{ID: id}, memory: &memory{missed: since, silent: since}, bmc: true,
			guard: &api.Guard{Silent: true}, fence: &api.Fence{ID: id, PowerOff: true},
		}
	}
	tried := ""
	for range 6 {
		h, _ := s.nextPowerAction()
		if h == nil {
			t.Fatalf("no attempt follows %q", tried)
		}
		tried += h.ID
		s.now = s.now.Add(powerRetry)
		h.power = powerState{fence: h.ID, failure: "timeout", ended: s.now}
	}
	if tried != "abcabc" {
		t.Errorf("got the attempts %q, want abcabc", tried)
	}
}
