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

func TestFuzzTimeExpired(t *testing.T) {
	for message, want := range map[string]bool{
		"context deadline exceeded":                                               true,
		"a_test.go:9: context deadline exceeded":                                  false,
		"context deadline exceeded\n    Failing input written to testdata/fuzz/a": false,
	} {
		out := "--- FAIL: FuzzA (5.01s)\n    " + message + "\nFAIL\nexit status 1\n"
		if got := fuzzTimeExpired.MatchString(out); got != want {
			t.Errorf("%q: got %t, want %t", out, got, want)
		}
	}
}
