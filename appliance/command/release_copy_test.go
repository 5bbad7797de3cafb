package command

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"roost/images/depot"
)

// TestCopyProgress checks that a long copy is logged after a second and then every 30 seconds.
func TestCopyProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var said strings.Builder
		report := copyProgress(&said)
		for done := int64(0); done <= 80e6; done += 1e6 {
			report(depot.Progress{What: "root image", Done: done, Total: 80e6})
			time.Sleep(500 * time.Millisecond)
		}
		want := "   0:01  copy      2 MB of 80 MB  root image\n   0:31  copy      62 MB of 80 MB  root image\n"
		if said.String() != want {
			t.Errorf("it says\n%swant\n%s", &said, want)
		}
	})
}
