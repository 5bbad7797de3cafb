package updater_test

import (
	"errors"
	"testing"

	"roost/images"
	"roost/updater"
)

// bootTrial updates a machine whose release has a declaration to version 2, until that runs on trial.
func bootTrial(t *testing.T, own *images.Declaration) *machine {
	t.Helper()
	m := start(t)
	m.updater.Declaration = own
	err := m.updater.Update(t.Context(), "2", false)
	for err == nil && !m.rebooting {
		_, err = m.updater.Advance(t.Context())
	}
	if err != nil || !m.on(t, 0) {
		t.Fatalf("the trial does not boot: %v", err)
	}
	return m
}

func wantSkipRolledBack(t *testing.T, m *machine) {
	t.Helper()
	m.work(t)
	want(t, m, "runs 1")
	if s := m.updater.Status(); s.Phase != updater.RolledBack || s.Left.Detail != images.ErrSkippedRelease.Error() {
		t.Errorf("got the phase %s, and the evidence %+v", s.Phase, s.Left)
	}
}

func TestRejectSkip(t *testing.T) {
	for _, own := range []*images.Declaration{nil, {Features: []string{"placement", "network", "hypervisors"}}} {
		m := bootTrial(t, own)
		if s := m.updater.Status(); !s.SkipsRelease(m.documents["2"].RootHash) || s.SkipsRelease(s.From.RootHash) {
			t.Fatalf("with %+v, only the trial must be rejected", own)
		}
		if reboot, err := m.updater.RejectSkip(t.Context()); err != nil || !reboot || !m.on(t, 0) {
			t.Fatalf("got %v, %v", reboot, err)
		}
		want(t, m, "runs 1") // after a single reboot
		wantSkipRolledBack(t, m)
	}
}

func TestTrialAfterPreviousLevel(t *testing.T) {
	previous := &images.Declaration{Features: images.Declare(nil).Features}
	m := bootTrial(t, previous)
	if m.updater.Status().SkipsRelease(m.documents["2"].RootHash) {
		t.Error("the trial is rejected")
	}
	m.updater.SkipsRelease = func() bool { return true } // because of another host
	wantSkipRolledBack(t, m)
}

// TestLevelOfFallback installs a release as 0.4 does, which drops its level. The next update records it.
func TestLevelOfFallback(t *testing.T) {
	m := start(t)
	two := m.documents["2"]
	two.Declaration = &images.Declaration{Features: images.Declare(nil).Features, Addons: []string{"debug"}}
	m.documents["2"] = two
	first := m.updater.Update(t.Context(), "2", false)
	m.work(t)
	m.updater.Declaration = images.Declare(nil)
	if err := errors.Join(first, m.updater.Update(t.Context(), "3", false)); err != nil {
		t.Fatal(err)
	}
	if d := m.updater.Status().From.Declaration; d.BuiltBy() != images.CurrentLevel || len(d.Addons) != 1 {
		t.Errorf("the fallback declares %+v", d)
	}
}
