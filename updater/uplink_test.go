package updater

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"roost/images"
)

// TestUplinkGate: the hub is a required gate of a trial only if it was reachable before.
func TestUplinkGate(t *testing.T) {
	type answer struct {
		checked bool
		err     error
	}
	up := answer{checked: true}
	down := answer{true, errors.New("no route to host")}
	none := answer{}
	for name, test := range map[string]struct {
		before, during answer
		want           Phase
	}{
		"reachable": {up, up, Healthy}, "cut": {up, down, RollingBack}, "down before": {down, down, Healthy},
		"no hub": {none, none, Healthy}, "joined meanwhile": {none, down, Healthy}, "left": {up, none, Healthy},
	} {
		u := &Updater{Uplink: func(_ context.Context, trial bool) (bool, error) {
			if trial {
				return test.during.checked, test.during.err
			}
			return test.before.checked, test.before.err
		}}
		s := State{Phase: Verified, Target: &Target{Update: images.Update{GateSeconds: 60}}}
		s, _, _ = Step(s, Round{Results: u.checkUplink(t.Context(), s)})
		s.Phase = Trial
		for i := range requiredStreak {
			s, _, _ = Step(s, Round{Results: u.checkUplink(t.Context(), s),
				Uptime: time.Duration(i) * 30 * time.Second})
		}
		if s.Phase != test.want || s.Phase == RollingBack && s.Left.Gates[0].Name != "hub:link" {
			t.Errorf("%s: %s, want %s; %+v", name, s.Phase, test.want, s.Left)
		}
	}
}

// hangingHost is a host whose gates end only when they time out.
type hangingHost struct{ Host }

func (hangingHost) Facts(context.Context) (Facts, error) { return Facts{}, nil }

func (hangingHost) Check(ctx context.Context, _ []images.Gate) []Result {
	<-ctx.Done()
	return nil
}

// TestUplinkAfterHangingGate: a gate that uses up the time of a round does not fail the uplink check.
func TestUplinkAfterHangingGate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		u := &Updater{Host: hangingHost{}, Gates: hangingHost{}}
		u.Uplink = func(ctx context.Context, _ bool) (bool, error) { return true, ctx.Err() }
		s := State{Phase: Verified, Target: &Target{Update: images.Update{GateSeconds: 60}}}
		round, err := u.check(t.Context(), s)
		s, _, _ = Step(s, round)
		if err != nil || !s.requiresUplink() {
			t.Errorf("the trial does not require the uplink: %+v, %v", s.Before, err)
		}
	})
}
