package fault

import (
	"slices"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/store"
)

const years = 5 * 365 * 24 * time.Hour

// withClocks runs a test twice: with a clock that was years ahead, and with one that was right. setBack corrects the
// first, and lets the second fall back by years.
func withClocks(t *testing.T, test func(t *testing.T, r *rig, setBack func())) {
	for name, ahead := range map[string]time.Duration{"corrected": years, "falls back": 0} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			r.clock = r.clock.Add(ahead)
			r.put(worker("a"))
			test(t, r, func() { r.clock = r.clock.Add(-years); r.after(time.Second) })
		})
	}
}

func worker(id string) *api.Host {
	return &api.Host{
		ID: id, Name: "worker-" + id, Phase: api.InService,
		HostStatus: api.HostStatus{Availability: api.Available},
	}
}

func (r *rig) put(h *api.Host) { r.update(func(tx *store.Tx) { store.Hosts().Put(tx, h) }) }

// report lets host a report one major condition.
func (r *rig) report(kind string, since time.Time) {
	r.update(func(tx *store.Tx) {
		tx.Reconcile("host/a/x", "host/a",
			[]api.Condition{{Kind: kind, Entity: "host/a", Severity: api.Major, Since: since}})
	})
	r.after(time.Second)
	r.after(time.Second)
}

var ann = store.Actor{Name: "operator/ann"}

func TestShelfEndsAfterClockWasSetBack(t *testing.T) {
	withClocks(t, func(t *testing.T, r *rig, setBack func()) {
		r.report("disk-failing", time.Time{})
		_, err := r.manager.Acknowledge(t.Context(), ann, "disk-failing", &api.Annotation{})
		if err == nil {
			_, err = r.manager.Shelve(t.Context(), ann, "disk-failing",
				&api.Annotation{Until: r.clock.Add(30 * time.Minute)})
		}
		if err != nil {
			t.Fatal(err)
		}
		r.after(time.Second)
		setBack()
		corrected := r.clock
		r.after(29 * time.Minute)
		if len(r.list(false)) != 0 {
			t.Error("the shelf ends early")
		}
		r.after(time.Minute)
		got := r.list(false)
		if len(got) != 1 || !got[0].Began().Equal(corrected) || !got[0].Acknowledged.Time.Equal(corrected) {
			t.Fatalf("after the shelf, the alarms are %+v", got)
		}
		if events := r.events(); events[len(events)-1] != "unshelved disk-failing" {
			t.Errorf("the events are %q", events)
		}
	})
}

func TestCrashIsReportedAfterClockWasSetBack(t *testing.T) {
	withClocks(t, func(t *testing.T, r *rig, setBack func()) {
		r.report("host-crashed", r.clock)
		if _, err := r.manager.Clear(t.Context(), ann, "host-crashed"); err != nil {
			t.Fatal(err)
		}
		setBack()
		r.after(time.Minute)
		r.report("host-crashed", r.clock)
		if len(r.list(false)) != 1 {
			t.Error("the next crash is taken for the one that was cleared")
		}
	})
}

func TestAlarmsEndAfterClockWasSetBack(t *testing.T) {
	withClocks(t, func(t *testing.T, r *rig, setBack func()) {
		h := worker("a")
		h.Boots = []time.Time{r.clock, r.clock, r.clock}
		r.put(h)
		r.after(time.Second)
		if len(r.list(false)) != 1 {
			t.Fatal("three restarts raise no alarm")
		}
		setBack()
		r.restart()
		r.after(time.Second)
		r.after(7 * time.Hour)
		if len(r.list(false)) != 0 {
			t.Error("restarts of the future keep their alarm active")
		}
		r.after(time.Second)
		r.after(25 * time.Hour)
		if len(r.list(true)) != 0 {
			t.Error("the alarm is kept for more than a day")
		}
	})
}

func TestEventsSinceAfterClockWasSetBack(t *testing.T) {
	withClocks(t, func(t *testing.T, r *rig, setBack func()) {
		setBack()
		var last *api.Entry
		for _, text := range []string{"yesterday", "today"} {
			r.after(24 * time.Hour)
			var err error
			last, err = r.manager.Note(t.Context(), ann, &api.ManualReport{Text: text})
			if err != nil {
				t.Fatal(err)
			}
		}
		if got := r.history(History{Since: r.clock.Add(-time.Hour)}); len(got) != 1 || got[0].ID != last.ID {
			t.Errorf("the last hour has the events %+v", got)
		}
		// A client that follows the log continues at the time in an id.
		got := r.history(History{Since: r.clock.Add(years - 49*time.Hour)})
		if !slices.ContainsFunc(got, func(e *api.Entry) bool { return e.ID == last.ID }) {
			t.Errorf("a follower gets the events %+v", got)
		}
	})
}

func (r *rig) history(h History) (lines []*api.Entry) {
	r.t.Helper()
	err := r.store.View(r.t.Context(), func(tx *store.Tx) error { lines, _ = h.Page(tx, "", 100); return nil })
	if err != nil {
		r.t.Fatal(err)
	}
	return lines
}
