package command

import "testing"

func TestGCPercent(t *testing.T) {
	for used, want := range map[uint64]int{0: 100, 80 << 20: 100, 320 << 20: 25, 4 << 30: 8} {
		if got := gcPercent(used); got != want {
			t.Errorf("with %d bytes: got %d, want %d", used, got, want)
		}
	}
}
