package journal

import (
	"slices"
	"testing"
	"time"

	"roost/appliance/api"
)

// TestRange passes the end and the boot to journalctl.
func TestRange(t *testing.T) {
	q := &api.JournalQuery{Until: time.Unix(1800000000, 0), Boot: new(-1), Component: "kernel"}
	if args, err := arguments(q); err != nil || !slices.Contains(args, "--until=@1800000000") ||
		!slices.Contains(args, "--boot=-1") {
		t.Errorf("the arguments are %q, %v", args, err)
	}
	q.Follow = true
	if q.Validate() == nil {
		t.Error("an earlier boot can be followed")
	}
}
