package control

import "testing"

// TestPowerCutsAreNoDamage cuts the power at three starts: the store is not replaced for that. Three starts that fail
// within one boot mean that its data are damaged.
func TestPowerCutsAreNoDamage(t *testing.T) {
	dir := t.TempDir()
	for n, boot := range []string{"a", "b", "c", "c", "c"} {
		if starts(dir, boot) >= patience {
			t.Errorf("start %d finds the data damaged", n)
		}
		if err := countStart(dir, boot); err != nil {
			t.Fatal(err)
		}
	}
	if starts(dir, "c") < patience || starts(dir, "d") != 0 {
		t.Errorf("starts of boot c %d, of boot d %d", starts(dir, "c"), starts(dir, "d"))
	}
}
