package command

import (
	"testing"

	"roost/appliance/trust"
	"roost/images"
)

// TestFingerprint checks that a fingerprint can be typed as a machine's console shows it.
func TestFingerprint(t *testing.T) {
	want := images.DigestOf([]byte("key"))
	for _, text := range []string{trust.Show(want), string(want), want.Hex()} {
		if got, err := parseFingerprint(text); err != nil || got != want {
			t.Errorf("%q is read as %q, %v", text, got, err)
		}
	}
	for _, text := range []string{"123", trust.Show(want)[:50], "sha256:"} {
		if got, err := parseFingerprint(text); err == nil {
			t.Errorf("%q is read as %q", text, got)
		}
	}
}
