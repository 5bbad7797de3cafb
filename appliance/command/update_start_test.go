package command

import (
	"errors"
	"os"
	"testing"
)

func TestIsDepot(t *testing.T) {
	t.Chdir(t.TempDir())
	err := errors.Join(os.Mkdir("depot", 0o700), os.Mkdir("edge:2", 0o700), os.WriteFile("edge.roost", nil, 0o600))
	if err != nil {
		t.Fatal(err)
	}
	for ref, want := range map[string]bool{
		"depot": true, "edge.roost": true, "out/depot": true, "oci:depot": true, "archive:other.roost": true,
		"missing": false, "edge:2": false, "sha256:00": false,
	} {
		if got := isDepot(ref); got != want {
			t.Errorf("isDepot(%q) = %t", ref, got)
		}
	}
}
