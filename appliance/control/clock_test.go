package control

import (
	"testing"
	"time"

	"roost/appliance/api"
)

// TestTroublesFromTheFutureEnd corrects a clock that was ten years ahead during a repair and two hangs.
func TestTroublesFromTheFutureEnd(t *testing.T) {
	now := time.Now()
	ahead := now.AddDate(10, 0, 0)
	if err := dataLoss(&api.Restoration{Time: ahead}, now); err != nil {
		t.Error(err)
	}
	s := &status{}
	s.Hung = []time.Time{ahead, ahead}
	if wrong := s.hangConditions("a", "controller-0", now); wrong != nil {
		t.Errorf("%+v", wrong)
	}
}
