package probe

import "testing"

func TestDamaged(t *testing.T) {
	for status, want := range map[string]bool{"V": false, "C": true, "": false, "V -": false} {
		if isDamaged(status) != want {
			t.Errorf("%q: damaged is %v", status, !want)
		}
	}
}
