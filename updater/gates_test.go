package updater_test

import (
	"slices"
	"testing"

	"roost/images"
)

// addGate adds a gate for a new unit to releases 2 and 3, and makes it fail in the given versions.
func addGate(m *machine, failingIn ...string) {
	for _, version := range []string{"2", "3"} {
		r := m.documents[version]
		r.Gates = append(slices.Clone(r.Gates), images.Gate{Name: "till", Kind: "unit", Unit: "till.service"})
		m.documents[version] = r
	}
	for _, version := range failingIn {
		m.behaviours[version] = behaviour{failing: []string{"till"}}
	}
	m.updater.FirstGates = m.documents["1"].Gates
}

func update(t *testing.T, m *machine, version string) {
	t.Helper()
	if err := m.updater.Update(t.Context(), version, false); err != nil {
		t.Fatal(err)
	}
	m.work(t)
}

// TestNewGateIsRequired checks that a gate is not exempt because its service did not exist before the update.
func TestNewGateIsRequired(t *testing.T) {
	m := start(t)
	addGate(m, "1", "2")
	update(t, m, "2")
	want(t, m, "runs 1", "rolled-back", "trial boot: till")
}

// TestGateOfRunningReleaseIsDifferential checks that the same gate is exempt once the running release has it.
func TestGateOfRunningReleaseIsDifferential(t *testing.T) {
	m := start(t)
	addGate(m, "1")
	update(t, m, "2")
	want(t, m, "runs 2", "committed")
	addGate(m, "2", "3")
	update(t, m, "3")
	want(t, m, "runs 3", "committed")
}

// TestGatesSurviveRollbacks checks that the running release's gates remain known when a later release is left.
func TestGatesSurviveRollbacks(t *testing.T) {
	for _, requested := range []bool{false, true} {
		m := start(t)
		addGate(m)
		update(t, m, "2")
		if !requested {
			m.behaviours["3"] = behaviour{failing: []string{"till"}}
		}
		update(t, m, "3")
		if requested {
			if err := m.updater.Rollback(t.Context()); err != nil {
				t.Fatal(err)
			}
			m.work(t)
		}
		want(t, m, "runs 2", "rolled-back")
		two := m.documents["2"]
		if got := m.updater.Status().GatesOf(two.RootHash); len(got) != len(two.Gates) {
			t.Errorf("requested %t: release 2 has the gates %v, want %v", requested, got, two.Gates)
		}
	}
}
