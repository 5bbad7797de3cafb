package fault

import (
	"slices"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/store"
)

// TestKept follows the loss of most controllers: people see it while nothing can be stored, and later it is in the
// event log.
func TestKept(t *testing.T) {
	r := newRig(t)
	lost := []api.Condition{NewCondition("quorum-lost", "site", nil, "c2 and c3 cannot be reached")}
	unstored := func(l List) (kinds []string) {
		err := r.store.LocalView(t.Context(), func(tx *store.Tx) error {
			for _, a := range r.manager.Unstored(tx, l) {
				if a.Stored == nil || *a.Stored || a.Title == "" {
					t.Errorf("the alarm is %+v", a)
				}
				kinds = append(kinds, string(a.State)+" "+a.Kind)
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
		return kinds
	}
	pass := func(d time.Duration) {
		r.steady = r.steady.Add(d)
		r.clock = r.clock.Add(d)
	}
	r.manager.Buffer(lost)
	if got := unstored(List{}); got != nil {
		t.Errorf("%q stand at once", got)
	}
	if got := unstored(List{All: true}); !slices.Equal(got, []string{"pending quorum-lost"}) {
		t.Errorf("%q are there at once", got)
	}
	pass(5 * time.Second)
	r.manager.Buffer(lost)
	if got := unstored(List{}); !slices.Equal(got, []string{"standing quorum-lost"}) {
		t.Errorf("%q stand 5 s later", got)
	}
	pass(time.Minute)
	r.manager.Buffer(nil) // the others are back
	if got := unstored(List{All: true}); got != nil {
		t.Errorf("%q are there when it is over", got)
	}
	r.after(time.Second)
	if got := r.list(false); len(got) != 1 || got[0].Kind != "quorum-lost" || !got[0].Raised.Equal(start) {
		t.Errorf("stored are %+v; want what was lost, since it was", got)
	}
	pass(bufferRetention)
	r.manager.Buffer(nil)
	r.after(time.Second)
	r.after(time.Minute)
	if got, want := r.events(), []string{"raised quorum-lost", "cleared quorum-lost"}; !slices.Equal(got, want) {
		t.Errorf("events are %q, want %q", got, want)
	}
}

// TestTakeoverIsNoFault: while another controller takes over there is none for a moment, which is forgotten.
func TestTakeoverIsNoFault(t *testing.T) {
	r := newRig(t)
	r.manager.Buffer([]api.Condition{NewCondition("quorum-lost", "site", nil, "no controller is active")})
	r.after(2 * time.Second)
	r.manager.Buffer(nil)
	r.after(10 * time.Second)
	if got := r.list(true); len(got) != 0 || len(r.events()) != 0 {
		t.Errorf("%s is there after a takeover", got[0].Kind)
	}
}
