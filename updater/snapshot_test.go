package updater_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"roost/updater"
	"roost/updater/snapshot"
)

// TestStateComesBack: whatever way the new version is left, the old one finds the format that it knows.
func TestStateComesBack(t *testing.T) {
	for name, b := range scenarios() {
		m := start(t)
		set(m, name, b)
		runScenario(t, m, name)
		if want := map[string]string{"2": "2"}[m.version]; m.spoilt != "" ||
			want != "" && m.tree.Dirs[database] != want {
			t.Errorf("%s: %s; %s finds %v", name, m.spoilt, m.version, m.tree.Dirs)
		}
	}
}

func TestNoRoomForState(t *testing.T) {
	m := start(t)
	m.tree.Available = 0
	err := m.updater.Update(context.Background(), "2", false)
	if !errors.Is(err, snapshot.ErrNoSpace) || !strings.Contains(err.Error(),
		"cannot update to edge 2: the rollback snapshot of "+database) {
		t.Errorf("got %v", err)
	}
	want(t, m, "phase idle")
	// The root stays, so no state is at risk.
	if err := m.updater.Update(context.Background(), "1.1", false); err != nil {
		t.Error(err)
	}
}

// TestRoomGoes: what fitted when it was asked for does not any more when it is armed.
func TestRoomGoes(t *testing.T) {
	m := start(t)
	if err := m.updater.Update(context.Background(), "2", false); err != nil {
		t.Fatal(err)
	}
	m.tree.Available = 0
	m.work(t)
	want(t, m, "runs 1", "phase failed", "the rollback snapshot of "+database, "[edge_1.efi]")
}

// TestGraceAfterClockFellBack: a commit by a clock that was years ahead does not keep the copy for years.
func TestGraceAfterClockFellBack(t *testing.T) {
	m := start(t)
	if err := m.updater.Update(t.Context(), "2", false); err != nil {
		t.Fatal(err)
	}
	m.work(t)
	synctest.Test(t, func(t *testing.T) {
		m.updater.Now = time.Now // the year 2000
		if err := m.updater.Start(t.Context()); err != nil {
			t.Fatal(err)
		}
		ctx, stop := context.WithTimeout(t.Context(), snapshot.Grace+time.Second)
		defer stop()
		err := m.updater.Run(ctx)
		if _, found, _ := m.tree.Size("/var/lib/roost/kept"); err != nil || found {
			t.Errorf("%v, copy exists: %v", err, found)
		}
	})
}

// TestGrace: until an hour after the commit a return finds the state of before; then it is refused.
func TestGrace(t *testing.T) {
	m := start(t)
	if err := m.updater.Update(context.Background(), "2", false); err != nil {
		t.Fatal(err)
	}
	m.work(t)
	want(t, m, "runs 2", "committed")
	copies := func() bool {
		_, found, _ := m.tree.Size("/var/lib/roost/kept")
		return found
	}
	synctest.Test(t, func(t *testing.T) {
		base := m.updater.Now()
		begun := time.Now()
		m.updater.Now = func() time.Time { return base.Add(time.Since(begun)) }
		if err := m.updater.Start(t.Context()); err != nil { // its channels belong in here
			t.Fatal(err)
		}
		ctx, stop := context.WithTimeout(t.Context(), snapshot.Grace-time.Second)
		defer stop()
		if err := m.updater.Run(ctx); err != nil || !copies() {
			t.Errorf("before its time: %v, there %v", err, copies())
		}
		ctx, stop = context.WithTimeout(t.Context(), time.Minute)
		defer stop()
		if err := m.updater.Run(ctx); err != nil || copies() {
			t.Errorf("after its time: %v, there %v", err, copies())
		}
	})
	err := m.updater.Rollback(context.Background())
	if !errors.Is(err, snapshot.ErrNoCopy) || !strings.Contains(err.Error(), "cannot roll back edge 2: "+database) {
		t.Errorf("got %v", err)
	}
	want(t, m, "runs 2", "committed")
	if m.updater.Status().Phase != updater.Committed {
		t.Error("a refusal changed something")
	}
}

func TestKeepUntilExtendsGrace(t *testing.T) {
	m := start(t)
	if err := m.updater.Update(t.Context(), "2", false); err != nil {
		t.Fatal(err)
	}
	m.work(t)
	synctest.Test(t, func(t *testing.T) {
		base := m.updater.Now()
		begun := time.Now()
		m.updater.Now = func() time.Time { return base.Add(time.Since(begun)) }
		m.updater.KeepUntil = func() time.Time { return base.Add(5 * time.Hour) }
		if err := m.updater.Start(t.Context()); err != nil {
			t.Fatal(err)
		}
		for _, kept := range []bool{true, true, false} { // the daemon restarts every two hours
			ctx, stop := context.WithTimeout(t.Context(), 2*time.Hour)
			err := m.updater.Run(ctx)
			stop()
			if _, found, _ := m.tree.Size("/var/lib/roost/kept"); err != nil || found != kept {
				t.Errorf("after %s: %v, copy exists: %v", time.Since(begun), err, found)
			}
		}
	})
}
