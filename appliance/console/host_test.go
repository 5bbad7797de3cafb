package console

import (
	"slices"
	"testing"
)

func TestHostsAreInNumericOrder(t *testing.T) {
	want := []string{"controller-0", "worker", "worker-2", "worker-10", "worker-100", "worker-a"}
	got := slices.Clone(want)
	slices.Reverse(got)
	slices.SortFunc(got, compareNames)
	if !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
