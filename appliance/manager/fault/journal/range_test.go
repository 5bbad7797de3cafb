package journal

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/store"
)

// TestRange passes the end and the boot to journalctl. A host that would ignore them is not asked.
func TestRange(t *testing.T) {
	q := &api.JournalQuery{Until: time.Unix(1800000000, 0), Boot: new(-1), Component: "kernel"}
	if args, err := arguments(q); err != nil || !slices.Contains(args, "--until=@1800000000") ||
		!slices.Contains(args, "--boot=-1") {
		t.Errorf("the arguments are %q, %v", args, err)
	}
	m := site(t, Limits{})
	for _, supports := range [][]string{nil, {api.JournalRanges}} {
		if _, err := m.store.Update(t.Context(), func(tx *store.Tx) error {
			h := &api.Host{ID: "new", Name: "new"}
			h.Phase, h.Supports = api.InService, supports
			store.Hosts().Put(tx, h)
			return nil
		}); err != nil {
			t.Fatal(err)
		}
		_, err := m.permit(t.Context(), store.Actor{}, "new", q)
		if (err == nil) != (supports != nil) || err != nil && !strings.Contains(fmt.Sprint(err), "update the host") {
			t.Errorf("with the features %q: %v", supports, err)
		}
	}
	if q.Follow = true; q.Validate() == nil {
		t.Error("an earlier boot can be followed")
	}
}
