package builder_test

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"roost/builder"
	"roost/images/keys"
)

// TestMissingPolicyKey checks that a key set of release 0.3 still builds, with a warning that names the next step.
func TestMissingPolicyKey(t *testing.T) {
	w := newWorld(t)
	shop := w.shop(t, t.TempDir())
	_, err := shop.Lock(t.Context(), w.recipe(), false)
	dir := filepath.Join(t.TempDir(), "keys")
	if err := errors.Join(err, keys.Init(dir, "Test"), os.Remove(filepath.Join(dir, "policy.key")),
		os.Remove(filepath.Join(dir, "policy.pub"))); err != nil {
		t.Fatal(err)
	}
	earlier, err := keys.Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	for set, want := range map[*keys.Set]bool{earlier: true, w.set: false} {
		warned := false
		shop.Watch = func(e builder.Event) {
			if e.Warning && strings.Contains(e.Text, "roost keys add-policy") {
				warned = true
			}
		}
		if _, err := shop.Build(t.Context(), builder.Request{Recipe: w.recipe(), Keys: set}); err != nil {
			t.Fatal(err)
		}
		if warned != want {
			t.Errorf("warned: %v, want %v", warned, want)
		}
	}
}
