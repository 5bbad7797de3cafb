package linux

import (
	"context"
	"errors"
	"os"
	"testing"
)

func TestReloadIfChanged(t *testing.T) {
	m := Machine{Root: t.TempDir(), Bus: &Bus{}}
	unit := m.path("run/systemd/system/a.service")
	dropIn := m.path("etc/systemd/system/a.service.d/b.conf")
	var failure error
	expect := func(when string, change error, want bool) {
		t.Helper()
		reloaded := false
		err := m.reloadIfChanged(t.Context(), func(context.Context) error { reloaded = true; return failure })
		if change != nil || reloaded != want || !errors.Is(err, failure) {
			t.Fatalf("%s: reloaded is %v: %v, %v", when, reloaded, change, err)
		}
	}
	expect("unreadable directories", nil, true)
	expect("still unreadable", Replace(unit, []byte("1"), 0o644), true)
	expect("new drop-in", Replace(dropIn, []byte("1"), 0o644), true)
	expect("no change", nil, false)
	expect("unit of the same size", Replace(unit, []byte("2"), 0o644), true)
	failure = errors.New("timeout")
	expect("removed drop-in", os.Remove(dropIn), true)
	failure = nil
	expect("after a failed reload", nil, true)
	expect("no change", nil, false)
}
