package command

import "testing"

func TestGCPercent(t *testing.T) {
	for used, want := range map[uint64]int{0: 100, 128 << 20: 100, 512 << 20: 25, 4 << 30: 20} {
		if got := gcPercent(used); got != want {
			t.Errorf("with %d bytes: got %d, want %d", used, got, want)
		}
	}
}
