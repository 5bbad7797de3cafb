package lab

import (
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"golang.org/x/sync/errgroup"
)

// TestTwoRemoveOneTree is what happens when a command and a container's keeper tidy up at the same time.
func TestTwoRemoveOneTree(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "machine")
	for i := range 200 {
		if err := os.MkdirAll(filepath.Join(dir, strconv.Itoa(i), "unit"), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	var both errgroup.Group
	for range 2 {
		both.Go(func() error { return removeTree(dir) })
	}
	if err := errors.Join(both.Wait(), removeTree(dir)); err != nil {
		t.Error(err)
	}
	if _, err := os.Stat(dir); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("it is still there: %v", err)
	}
}
