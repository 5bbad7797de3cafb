package main

import (
	"strings"
	"testing"
)

// TestFuzz uses packages that do not compile, which spares instrumenting the standard library.
func TestFuzz(t *testing.T) {
	const file = "package p\nimport \"missing\"\nfunc FuzzA(f *testing.F) {}\nfunc FuzzB(f *testing.F) {}\n"
	checkout(t, map[string]string{"p/a_test.go": file, "q/a_test.go": file})
	for _, test := range []struct{ pattern, each, want string }{
		{"FuzzB", "1s", "p/FuzzB failed\nq/FuzzB failed"},
		{"^q/", "1s", "q/FuzzA failed\nq/FuzzB failed"},
		{"FuzzC", "1s", "no fuzz target matches"},
		{"", "0s", "cannot fuzz for"}, // go test would never stop
	} {
		err := (&run{out: t.Output()}).fuzz(t.Context(), test.pattern, test.each)
		if err == nil || !strings.HasPrefix(err.Error(), test.want) {
			t.Errorf("%q for %s: got %v, want %q", test.pattern, test.each, err, test.want)
		}
	}
}
