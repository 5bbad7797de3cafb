package api

import "testing"

func TestAuditLabel(t *testing.T) {
	for action, want := range map[string]string{
		"found site":       "create site",
		"found controller": "add controller",
		"approve host":     "approve host",
		"raised":           "raised",
	} {
		if got := AuditLabel(action); got != want {
			t.Errorf("AuditLabel(%q) = %q, want %q", action, got, want)
		}
	}
}
