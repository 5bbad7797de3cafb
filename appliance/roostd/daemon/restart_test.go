package daemon

import (
	"context"
	"errors"
	"testing"

	"roost/appliance/manager/software"
	"roost/updater"
)

// TestOnlyPlannedRestartsAsk: what does not hold is left at once.
func TestOnlyPlannedRestartsAsk(t *testing.T) {
	left := func(c updater.Cause) *updater.Evidence { return &updater.Evidence{Cause: c} }
	for _, test := range []struct {
		state updater.State
		want  bool
	}{
		{updater.State{Phase: updater.Armed}, true},
		{updater.State{Phase: updater.RollingBack, Left: left(updater.CauseRequested)}, true},
		{updater.State{Phase: updater.RollingBack, Left: left(updater.CauseGate)}, false},
		{updater.State{Phase: updater.RollingBack}, false},
	} {
		if got := planned(test.state); got != test.want {
			t.Errorf("%s %+v: %v", test.state.Phase, test.state.Left, got)
		}
	}
	refused := errors.New("ended")
	host := &software.Host{Ready: func(context.Context) error { return refused }}
	if err := host.Reboot(t.Context()); !errors.Is(err, refused) {
		t.Errorf("the update engine restarts without asking: %v", err)
	}
}
