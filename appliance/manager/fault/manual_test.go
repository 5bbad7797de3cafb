package fault

import (
	"fmt"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/store"
)

// TestPastEvent: a person ends an alarm that tells of one past event, also while its source still tells of that. The
// next event raises it again.
func TestPastEvent(t *testing.T) {
	r := newRig(t)
	say := func(crash time.Time) {
		r.update(func(tx *store.Tx) {
			store.Hosts().Put(tx,
				&api.Host{
					ID: "a", Name: "worker-0", Phase: api.InService,
					HostStatus: api.HostStatus{Availability: api.Available},
				})
			var wrong []api.Condition
			if !crash.IsZero() {
				wrong = []api.Condition{{Kind: "host-crashed", Entity: "host/a", Severity: api.Minor,
					Text:  "it crashed",
					Since: crash}}
			}
			tx.Reconcile("host/a/boot", "host/a", wrong)
		})
		r.after(time.Minute)
	}
	clear := func() {
		t.Helper()
		if _, err := r.manager.Clear(t.Context(), store.Actor{Name: "operator/ann"}, "host-crashed"); err != nil {
			t.Fatal(err)
		}
	}
	stands := func(when string, want int) {
		t.Helper()
		if got := r.list(false); len(got) != want {
			t.Errorf("%s: %d alarms stand, want %d", when, len(got), want)
		}
	}
	first := r.clock
	say(first)
	stands("it crashed", 1)
	clear()
	say(first)
	stands("the host still tells", 0)
	second := r.clock
	say(second)
	stands("it crashed again", 1)
	say(time.Time{})
	r.after(time.Hour)
	stands("the host tells no more", 1)
	clear()
	r.after(time.Hour)
	stands("a person ended it", 0)
}

// TestNoRoomForPeople: where the site has as many alarms as it can keep, an operator is told so.
func TestNoRoomForPeople(t *testing.T) {
	r := newRig(t)
	for part := range 4 {
		r.update(func(tx *store.Tx) {
			for i := range 2500 {
				store.Alarms().Put(tx,
					&api.Alarm{ID: fmt.Sprintf("%016x", 10_000*part+i), Condition: api.Condition{Kind: custom,
						Entity: "host/a"}})
			}
		})
	}
	_, err := r.manager.Raise(t.Context(), store.Actor{Name: "operator/ann"},
		&api.ManualReport{Name: "leak", Text: "water", Severity: api.Warning})
	if !api.Conflict.In(err) {
		t.Errorf("the answer is %v", err)
	}
}

func TestCustomAlarmsAreFoundByName(t *testing.T) {
	r := newRig(t)
	r.put(worker("a"))
	remarks := []api.ManualReport{{Name: "leak", Host: "worker-a"}, {Name: "leak"}, {Name: "gate", Host: "worker-a"}}
	for _, remark := range remarks {
		remark.Text = "look"
		remark.Severity = api.Major
		if _, err := r.manager.Raise(t.Context(), ann, &remark); err != nil {
			t.Fatal(err)
		}
	}
	r.after(time.Second)
	if _, err := r.manager.Acknowledge(t.Context(), ann, "gate", &api.Annotation{}); err != nil {
		t.Error(err)
	}
	if _, err := r.manager.Clear(t.Context(), ann, "leak"); !api.Conflict.In(err) {
		t.Errorf("a name that two alarms have: %v", err)
	}
	for _, ref := range []string{"worker-a/leak", "site/leak"} {
		if _, err := r.manager.Clear(t.Context(), ann, ref); err != nil {
			t.Error(err)
		}
	}
	if got := r.list(false); len(got) != 1 || got[0].Label() != "gate" {
		t.Errorf("%d alarms remain, want only gate", len(got))
	}
	r.update(func(tx *store.Tx) {
		if got := Reasons(tx); len(got) != 1 || got["a"] != "gate: look" {
			t.Errorf("the reasons of hosts are %q", got)
		}
	})
	if _, err := r.manager.Raise(t.Context(), ann, &api.ManualReport{Name: "leak", Text: "again"}); err != nil {
		t.Fatal(err)
	}
	r.after(time.Second)
	if len(r.list(false)) != 2 {
		t.Error("a cleared alarm cannot be raised again")
	}
}
