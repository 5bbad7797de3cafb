package builder_test

import (
	"fmt"
	"testing"

	"roost/test/scenario"
)

// shard deals the items in turn to the parts NAME/1 to NAME/count, so that each item belongs to exactly one, and
// returns those of the selected part. It skips the test if none of them is selected.
func shard(t *testing.T, name string, count int, items []string) (selected []string) {
	t.Helper()
	var names []string
	for n := range count {
		names = append(names, fmt.Sprintf("%s/%d", name, n+1))
	}
	scenario.Require(t, names...)
	for i, item := range items {
		if scenario.Is(names[i%count]) {
			selected = append(selected, item)
		}
	}
	if len(selected) == 0 {
		t.Fatalf("%d items are too few for %d shards", len(items), count)
	}
	return selected
}
