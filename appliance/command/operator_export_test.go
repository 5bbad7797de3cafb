package command

import (
	"strings"
	"testing"
)

func TestChooseURL(t *testing.T) {
	const active = "https://10.77.0.3:7443"
	responds := func(base string) bool { return !strings.Contains(base, "192.0.2.") }
	for _, c := range []struct{ addresses, base, note string }{
		{"", active, "is the active controller"},
		{"192.0.2.9/24", active, "is the active controller"},
		{"192.0.2.9/24 10.77.0.9/24", "https://10.77.0.9:7443", "is the site address"},
		{"fd00::9/64", "https://[fd00::9]:7443", "is the site address"},
	} {
		base, note := chooseURL(active, strings.Fields(c.addresses), responds)
		if base != c.base || !strings.Contains(note, c.note) {
			t.Errorf("%q: got %s, %q; want %s, %q", c.addresses, base, note, c.base, c.note)
		}
	}
}
