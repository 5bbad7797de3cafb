package e2e

import (
	"path/filepath"
	"testing"

	"roost/builder"
	"roost/recipes"
)

// TestLocks checks that each recipe of the scenarios has a lock that answers it, so that none has to resolve.
func TestLocks(t *testing.T) {
	locks, err := filepath.Glob("testdata/*.lock")
	if err != nil || len(locks) == 0 {
		t.Fatalf("found %v, %v", locks, err)
	}
	w := &builder.Workshop{Shipped: recipes.FS()}
	for _, lock := range locks {
		r, err := w.Load(lock[:len(lock)-len(".lock")] + ".yaml")
		if err == nil {
			_, err = w.ReadLock(r)
		}
		if err != nil {
			t.Error(err)
		}
	}
}
