package updater_test

import (
	"errors"
	"testing"

	"roost/images"
	"roost/updater"
	"roost/updater/boot"
	"roost/updater/boot/boottest"
)

// rename makes the release of a version one of another recipe.
func (m *machine) rename(version, recipe string) {
	r := m.documents[version]
	uki, _ := boottest.UKI(recipe, version)
	r.Name = recipe
	r.UKI = images.Part{Digest: uki.Digest, Size: uki.Size}
	m.documents[version] = r
}

// TestChangeRecipe changes to recipes that the loader sorts before and behind the running one, with an older and a
// newer version. The machine gets there, and returns after a panic and on request.
func TestChangeRecipe(t *testing.T) {
	for _, recipe := range []string{"ceph", "kubernetes"} {
		for _, version := range []string{"0.9", "2"} {
			for _, outcome := range []boot.Outcome{boot.Up, boot.Reset} {
				m := start(t)
				m.rename(version, recipe)
				m.behaviours[version] = behaviour{outcome: outcome}
				if err := m.updater.Update(t.Context(), version, true); !errors.Is(err, updater.ErrName) {
					t.Errorf("%s %s by force: %v", recipe, version, err)
				}
				if err := m.updater.ChangeRecipe(t.Context(), version); err != nil {
					t.Fatal(err)
				}
				m.work(t)
				if outcome == boot.Up {
					m.on(t, 0)
					want(t, m, "runs "+version+" by "+recipe+"_"+version+".efi", "committed")
					if err := m.updater.Rollback(t.Context()); err != nil {
						t.Fatal(err)
					}
					m.work(t)
				}
				m.on(t, 0)
				want(t, m, "runs 1 by edge_1.efi", "rolled-back")
			}
		}
	}
}

// TestFloorBelongsToItsRecipe: a floor neither applies to another recipe, nor ends with a detour through one.
func TestFloorBelongsToItsRecipe(t *testing.T) {
	m := start(t)
	edit(func(r *images.Release) { r.Update.RollbackFloor = "1" })(m)
	if err := m.updater.Update(t.Context(), "2", false); err != nil {
		t.Fatal(err)
	}
	m.work(t)
	m.documents["old edge"] = m.documents["0.9"]
	m.rename("0.9", "gateway")
	if err := m.updater.ChangeRecipe(t.Context(), "0.9"); err != nil {
		t.Fatal(err)
	}
	m.work(t)
	want(t, m, "by gateway_0.9", "committed")
	if err := m.updater.ChangeRecipe(t.Context(), "old edge"); !errors.Is(err, updater.ErrFloor) {
		t.Errorf("back to edge, below its floor: %v", err)
	}
}

// TestDownloadIsProgress: the status counts the bytes that were read while an update is in progress.
func TestDownloadIsProgress(t *testing.T) {
	m := start(t)
	if err := m.updater.Update(t.Context(), "2", false); err != nil {
		t.Fatal(err)
	}
	for !m.updater.Status().Done {
		if _, err := m.updater.Advance(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	if got, size := m.updater.Status().Written, m.documents["2"].UKI.Size; got != size {
		t.Errorf("%d bytes were counted, want the %d of the UKI", got, size)
	}
}

// TestFloorAfterUnplannedReturn has the loader fall back to the previous recipe after a change was committed. The floor
// of the recipe that it left must not apply to the one that runs.
func TestFloorAfterUnplannedReturn(t *testing.T) {
	m := start(t)
	edit(func(r *images.Release) { r.Update.RollbackFloor = "2" })(m)
	m.rename("2", "gateway")
	if err := m.updater.ChangeRecipe(t.Context(), "2"); err != nil {
		t.Fatal(err)
	}
	m.work(t)
	want(t, m, "by gateway_2", "committed")
	if err := m.esp.Remove("gateway_2.efi"); err != nil {
		t.Fatal(err)
	}
	m.on(t, 0)
	m.work(t)
	want(t, m, "runs 1 by edge_1", "rolled-back")
	if err := m.updater.Update(t.Context(), "1.1", false); err != nil {
		t.Errorf("an update of the recipe that runs: %v", err)
	}
	if floor := m.updater.Status().Floors["gateway"]; floor != "2" {
		t.Errorf("the floor of gateway is %q", floor)
	}
}

// TestGatesOfNewRecipe fails a gate before and after a change of recipe. That of a unit failed before only because the
// previous recipe lacks the unit, so it must pass. A gate that all recipes have need not.
func TestGatesOfNewRecipe(t *testing.T) {
	for gate, result := range map[string]string{"daemon": "rolled-back", "units": "committed"} {
		m := start(t)
		m.rename("2", "gateway")
		m.behaviours["1"] = behaviour{failing: []string{gate}}
		m.behaviours["2"] = m.behaviours["1"]
		if err := m.updater.ChangeRecipe(t.Context(), "2"); err != nil {
			t.Fatal(err)
		}
		m.work(t)
		want(t, m, "phase "+result)
	}
}
