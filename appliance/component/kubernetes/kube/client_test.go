package kube

import "testing"

// TestWorst has the reason of a host fit into a line of a table.
func TestWorst(t *testing.T) {
	for text, want := range map[string]string{
		"[+]ping ok\n[-]poststarthook/rbac/bootstrap-roles failed: reason withheld\n[+]shutdown ok\nreadyz check failed\n": "poststarthook/rbac/bootstrap-roles failed: reason withheld",
		"not now\n": "not now",
		"":          "",
	} {
		if got := summarize(text); got != want {
			t.Errorf("%q becomes %q, want %q", text, got, want)
		}
	}
}
