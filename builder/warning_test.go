package builder_test

import (
	"os"
	"strings"
	"testing"

	"roost/builder"
)

// TestWarnings: who updates a lock learns that no mirror answered, why, and of when the state is that was taken
// instead. Where all is well nothing is said.
func TestWarnings(t *testing.T) {
	w := newWorld(t)
	shop := w.shop(t, t.TempDir())
	var warned []string
	shop.Watch = func(e builder.Event) {
		if e.Warning {
			warned = append(warned, e.Text)
		}
	}
	lock := func() string {
		t.Helper()
		warned = nil
		if _, err := shop.Lock(t.Context(), w.recipe(), true); err != nil {
			t.Fatal(err)
		}
		return strings.Join(warned, "\n")
	}
	if got := lock(); got != "" {
		t.Errorf("without a reason it warns: %s", got)
	}
	w.mirror.Close()
	got := lock()
	for _, want := range []string{"mirror is unreachable, using the cached state", "suite trixie",
		"date " + w.suite.Date.UTC().Format("2006-01-02 15:04"), w.mirror.URL, "connection refused"} {
		if !strings.Contains(got, want) {
			t.Errorf("it warns:\n%s\nwant also %q", got, want)
		}
	}
}

// TestIgnoredText checks the warning for a recipe whose YAML document ends early because its first keys are indented.
func TestIgnoredText(t *testing.T) {
	t.Chdir(t.TempDir())
	text := " name: a\n version: 1.0.0\n base: {suites: [{name: trixie, components: [main]}]}\n architecture: amd64\n" +
		"sysctl: {a.b: 1}\n"
	if err := os.WriteFile("a.yaml", []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	var got string
	b := &builder.Builder{Watch: func(e builder.Event) { got += e.Text }}
	if _, err := b.Load("a.yaml"); err != nil || !strings.HasPrefix(got, "a.yaml:5:1: this line and the rest") {
		t.Errorf("%v, warning %q", err, got)
	}
}
