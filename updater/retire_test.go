package updater_test

import (
	"errors"
	"testing"

	"roost/images"
	"roost/updater"
)

// TestRetire has a host's site come to depend on a feature that only the running release declares.
func TestRetire(t *testing.T) {
	m := start(t)
	ctx := t.Context()
	two := m.documents["2"]
	two.Declaration = images.Declare([]images.Component{{Name: "8021x"}})
	m.documents["2"] = two
	if err := m.updater.Update(ctx, "2", false); err != nil {
		t.Fatal(err)
	}
	m.work(t)
	if err := m.updater.Retire(ctx, two.RootHash); err != nil {
		t.Fatal(err)
	}
	want(t, m, "runs 2", "[edge_1.efi edge_2.efi]")

	m.updater.Accept = func(d *images.Declaration, _ bool) error {
		if !d.Has(images.FeatureSupplicant) {
			return errors.New("it has no supplicant")
		}
		return nil
	}
	for _, err := range []error{m.updater.Rollback(ctx), m.updater.Update(ctx, "3", true)} {
		if !errors.Is(err, updater.ErrIncompatible) {
			t.Errorf("a release without the feature: %v", err)
		}
	}
	for range 2 {
		if err := m.updater.Retire(ctx, two.RootHash); err != nil {
			t.Fatal(err)
		}
	}
	want(t, m, "runs 2", "[edge_2.efi]")
	if got := m.updater.Status().Retired; got != "edge 1 was retired, because it has no supplicant" {
		t.Errorf("the reason is %q", got)
	}
	if err := m.updater.Rollback(ctx); !errors.Is(err, updater.ErrNoFallback) {
		t.Errorf("rollback: %v", err)
	}

	three := m.documents["3"]
	three.Declaration = two.Declaration
	m.documents["3"] = three
	if err := m.updater.Update(ctx, "3", false); err != nil {
		t.Fatal(err)
	}
	m.work(t)
	want(t, m, "runs 3", "[edge_2.efi edge_3.efi]")
	if got := m.updater.Status().Retired; got != "" {
		t.Errorf("the next update still has a retired fallback: %s", got)
	}
}
