package fault

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"roost/appliance/api"
	"roost/appliance/store"
)

// TestSkippedRangesHaveNoCauses compares the causes in a list with those from a search among all alarms.
func TestSkippedRangesHaveNoCauses(t *testing.T) {
	r := newRig(t)
	random := rand.New(rand.NewPCG(7, 8))
	var explained, skipped int
	for range 100 {
		r.update(func(tx *store.Tx) {
			for _, id := range store.Alarms().IDs(tx) {
				if random.IntN(3) == 0 {
					store.Alarms().Delete(tx, id)
				}
			}
			for range 10 {
				a := randomAlarm(random)
				a.ID = a.AlarmID()
				store.Alarms().Put(tx, a)
			}
		})
		r.update(func(tx *store.Tx) {
			all := read(tx)
			direct := causesAmong(all.alarms, store.Placement(tx), nil)
			for i, a := range ReadOutline(tx).Alarms {
				if want := direct.of(all.alarms[i]); a.Cause != want {
					t.Errorf("%s on %s has the cause %q, want %q", a.Kind, a.Entity, a.Cause, want)
				}
			}
			explained += len(all.explained)
			for _, d := range all.ranges {
				if !all.causes.mayExplain(d) {
					skipped++
				}
			}
		})
	}
	if explained == 0 || skipped == 0 {
		t.Errorf("%d alarms had a cause and %d ranges were skipped, so nothing was tested", explained, skipped)
	}
}

func TestReviewSkipsUnchangedHosts(t *testing.T) {
	r := newRig(t)
	report := func(host int, text string) {
		root := fmt.Sprint("host/", host)
		r.update(func(tx *store.Tx) {
			tx.Reconcile("test", root, []api.Condition{{Kind: "host-offline", Entity: root, Text: text}})
		})
	}
	advance := func() {
		t.Helper()
		if err := r.manager.Advance(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	for host := range 10 {
		report(host, "before")
	}
	advance()
	for _, last := range r.manager.reviews {
		clear(last.ages) // a review fills them again
	}
	report(3, "after")
	advance()
	reviewed := 0
	for _, last := range r.manager.reviews {
		reviewed += len(last.ages)
	}
	if reviewed != 1 {
		t.Errorf("%d alarms were reviewed after one had changed", reviewed)
	}
}
