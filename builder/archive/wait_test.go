package archive

import (
	"testing"
	"testing/synctest"
)

// TestOpenWaitsForPrune: a build starts while another one ends.
func TestOpenWaitsForPrune(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		first, err := OpenCache(t.TempDir())
		if err != nil {
			t.Fatal(err)
		}
		defer first.Close()
		opened := make(chan error, 1)
		if err := first.Exclusive(func() error {
			if _, err := OpenCache(first.Dir()); err == nil {
				t.Error("the cache opens during a prune that does not end")
			}
			go func() {
				second, err := OpenCache(first.Dir())
				if err == nil {
					err = second.Close()
				}
				opened <- err
			}()
			synctest.Wait()
			return nil
		}); err != nil {
			t.Fatal(err)
		}
		if err := <-opened; err != nil {
			t.Error(err)
		}
	})
}
