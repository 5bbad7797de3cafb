package control

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"roost/appliance/linux"
	"roost/appliance/store"
)

// unitStates is a machine with units in given states.
type unitStates map[string]string

func (s unitStates) UnitState(_ context.Context, unit string) (string, error) { return s[unit], nil }

// TestTrialHoldsTheStore reads from the update engine's journal whether the release before may run again.
func TestTrialHoldsTheStore(t *testing.T) {
	root := t.TempDir()
	u := &Unit{Boot: &linux.Boot{RootHash: "new"}, state: linux.ReadOnly(root)}
	for _, test := range []struct {
		journal string
		want    bool
	}{
		{"", false},
		{`{"phase":"armed","target":{"rootHash":"new"}}`, true}, // the daemon has not looked yet
		{`{"phase":"trial","target":{"rootHash":"new"}}`, true},
		{`{"phase":"rolling-back","target":{"rootHash":"new"}}`, true},
		{`{"phase":"committed","target":{"rootHash":"new"}}`, false},
		{`{"phase":"written","target":{"rootHash":"next"}}`, false},
		{`{"phase":`, true},
	} {
		if test.journal != "" {
			if err := os.WriteFile(filepath.Join(root, "update.json"), []byte(test.journal), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		if got := u.onTrial(); got != test.want {
			t.Errorf("%s: %v", test.journal, got)
		}
	}
}

// TestControlTrouble tells a host what its control plane said, and what systemd knows where it said nothing.
func TestControlTrouble(t *testing.T) {
	root := t.TempDir()
	log := slog.New(slog.DiscardHandler)
	machine := unitStates{UnitName: "active"}
	said := &status{root: root}
	for _, test := range []struct {
		state   string
		trouble error
		want    string
	}{
		{"active", nil, ""},
		{"activating", nil, "the control plane does not run: roost-control.service is activating; " +
			"see roost host logs HOST --unit roost-control.service"},
		{"activating", errors.New("cannot open store"), "the control plane does not run: cannot open store"},
		{"active", errors.New("the disk is full"), "the disk is full"},
	} {
		machine[UnitName] = test.state
		said.setError(log, test.trouble)
		got := ""
		if err := Check(t.Context(), machine, root); err != nil {
			got = err.Error()
		}
		if got != test.want {
			t.Errorf("%s, %v: got %q", test.state, test.trouble, got)
		}
	}
}

// TestStopWhileJoining stops a control plane that has no place among the others. It does not ask for another one.
func TestStopWhileJoining(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	served := 0
	err := repeat(ctx, func(context.Context) error {
		served++
		if served == 2 {
			cancel()
		}
		return errors.Join(ctx.Err(), store.ErrNotMember)
	})
	if err != nil || served != 2 {
		t.Errorf("after %d starts: %v", served, err)
	}
}
