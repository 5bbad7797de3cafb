package member

import "testing"

// TestPowerCutsAreNoDamage cuts the power at three starts: the store is not replaced for that. Three starts that fail
// within one boot mean that its data are damaged.
func TestPowerCutsAreNoDamage(t *testing.T) {
	dir := t.TempDir()
	for n, boot := range []string{"a", "b", "c", "c", "c"} {
		if failedStarts(dir, boot) >= MaxFailedStarts {
			t.Errorf("start %d finds the data damaged", n)
		}
		if err := countStart(dir, boot); err != nil {
			t.Fatal(err)
		}
	}
	if failedStarts(dir, "c") < MaxFailedStarts || failedStarts(dir, "d") != 0 {
		t.Errorf("starts of boot c %d, of boot d %d", failedStarts(dir, "c"), failedStarts(dir, "d"))
	}
}
