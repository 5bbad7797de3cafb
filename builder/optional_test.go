package builder_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"roost/builder"
	"roost/builder/recipe"
)

// TestOptionalIncludes checks that a lock outlives the addition of an optional include, but no other change.
func TestOptionalIncludes(t *testing.T) {
	w := newWorld(t)
	b := w.shop(t, t.TempDir())
	var warned string
	b.Watch = func(e builder.Event) {
		if e.Warning {
			warned += e.Text
		}
	}
	write := func(file, text string) {
		if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	lock := func() {
		if _, err := b.Lock(t.Context(), w.recipe(), false); err != nil {
			t.Fatal(err)
		}
	}
	hasPart := func() bool {
		warned = ""
		r, _, err := b.LoadLocked(w.recipe())
		if err != nil {
			t.Fatal(err)
		}
		return slices.ContainsFunc(r.Provided, func(p recipe.Provision) bool { return p.Name == "newer" })
	}
	lock()
	write(filepath.Join(w.dir, "part.yaml"), "provided: [newer]\n")
	const optional = "optionalIncludes: [part.yaml]\n"

	write(w.recipe(), worldRecipe+optional+"exclude: [unrelated]\n")
	if _, _, err := b.LoadLocked(w.recipe()); err == nil || !strings.Contains(err.Error(), "older than the recipe") {
		t.Errorf("after another change: %v", err)
	}
	write(w.recipe(), worldRecipe+optional)
	if hasPart() || !strings.Contains(warned, "part.yaml") || !strings.Contains(warned, "roost lock") {
		t.Errorf("with the old lock the recipe has the part, or the warning %q", warned)
	}
	lock()
	if !hasPart() || warned != "" {
		t.Errorf("with a new lock the part is missing, or there is the warning %q", warned)
	}
	write(filepath.Join(w.dir, "later.yaml"), "provided: [newest]\n")
	write(w.recipe(), worldRecipe+"optionalIncludes: [later.yaml, part.yaml]\n")
	if !hasPart() || !strings.Contains(warned, "later.yaml") || strings.Contains(warned, "part.yaml") {
		t.Errorf("with a further include the locked one is missing, or the warning is %q", warned)
	}
}
