package fault

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/store"
)

// rig is a site whose clocks the test sets.
type rig struct {
	t       *testing.T
	store   *store.Store
	manager *Manager
	steady  time.Time
	clock   time.Time
}

func newRig(t *testing.T) *rig {
	r := &rig{t: t, steady: start, clock: start}
	var err error
	r.store, err = store.Open(t.Context(),
		store.Config{Dir: t.TempDir(), Name: "c1", Now: func() time.Time { return r.clock }})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(r.store.Close)
	r.restart()
	return r
}

func (r *rig) restart() {
	r.manager = New(Config{Store: r.store, Monotonic: func() time.Time { return r.steady }})
}

func (r *rig) update(f func(tx *store.Tx)) {
	r.t.Helper()
	if _, err := r.store.Update(r.t.Context(), func(tx *store.Tx) error { f(tx); return nil }); err != nil {
		r.t.Fatal(err)
	}
}

// after lets time go by, and then does what the managers' rounds do.
func (r *rig) after(passed time.Duration) {
	r.t.Helper()
	r.steady = r.steady.Add(passed)
	r.clock = r.clock.Add(passed)
	if err := r.manager.Ensure(r.t.Context()); err != nil {
		r.t.Fatal(err)
	}
	if err := r.manager.Advance(r.t.Context()); err != nil {
		r.t.Fatal(err)
	}
}

func (r *rig) list(all bool) (alarms []*api.Alarm) {
	r.t.Helper()
	err := r.store.View(r.t.Context(), func(tx *store.Tx) error {
		alarms, _ = List{All: all}.Page(tx, "", 0)
		return nil
	})
	if err != nil {
		r.t.Fatal(err)
	}
	return alarms
}

func (r *rig) events() (changes []string) {
	r.t.Helper()
	err := r.store.View(r.t.Context(), func(tx *store.Tx) error {
		for _, e := range Events().List(tx) {
			changes = append(changes, e.Change+" "+e.Kind)
		}
		return nil
	})
	if err != nil {
		r.t.Fatal(err)
	}
	return changes
}

// TestHostGoesAndReturns follows a host that is switched off, from the alarm to the events that stay.
func TestHostGoesAndReturns(t *testing.T) {
	r := newRig(t)
	h := &api.Host{
		ID: "a", Name: "worker-0", Phase: api.InService,
		HostStatus: api.HostStatus{Availability: api.Offline, LastSeen: start.Add(-29 * time.Second)},
	}
	r.update(func(tx *store.Tx) { store.Hosts().Put(tx, h) })
	ingest := func(serial int64, conditions ...api.Condition) {
		t.Helper()
		report := &api.HostAlarms{Serial: serial, Sources: []api.AlarmSource{{Name: "units", Conditions: conditions}}}
		if err := r.manager.Ingest(t.Context(), "a", report); err != nil {
			t.Fatal(err)
		}
	}
	ingest(1, api.Condition{Kind: "service-failed", Entity: "host/a/service/cron.service", Severity: api.Major})
	r.after(0)
	if got := r.list(false); len(got) != 0 {
		t.Fatalf("an alarm stands at once: %+v", got[0])
	}
	r.after(time.Second) // 30 s of silence
	r.after(time.Minute) // the unit's delay
	got := r.list(false)
	if len(got) != 1 || got[0].Kind != "host-offline" || got[0].Name != "worker-0" || got[0].Title == "" ||
		!got[0].Raised.Equal(h.LastSeen) {
		t.Fatalf("alarms are %+v; want one about the host, since it was last seen", got)
	}
	if all := r.list(true); len(all) != 2 {
		t.Errorf("%d alarms in all, want that of its unit, too", len(all))
	}
	ingest(2)
	h.Availability = api.Available
	r.update(func(tx *store.Tx) { store.Hosts().Put(tx, h) })
	r.after(time.Second)
	r.after(time.Minute)
	if got := r.list(false); len(got) != 0 {
		t.Errorf("after its return %s stands", got[0].Kind)
	}
	want := []string{"cleared host-offline", "cleared service-failed", "raised host-offline", "raised service-failed"}
	if events := r.events(); !slices.Equal(slices.Sorted(slices.Values(events)), want) {
		t.Errorf("events are %q, want %q", events, want)
	}
	r.after(25 * time.Hour)
	if all := r.list(true); len(all) != 0 {
		t.Errorf("a day later %d alarms are remembered", len(all))
	}
}

// TestForgottenHost: what a host said of itself ends with it.
func TestForgottenHost(t *testing.T) {
	r := newRig(t)
	r.update(func(tx *store.Tx) {
		store.Hosts().Put(tx, &api.Host{
			ID: "a", Name: "worker-0", Phase: api.InService,
			HostStatus: api.HostStatus{Availability: api.Available},
		})
		tx.Reconcile("host/a", "host/a",
			[]api.Condition{{Kind: "disk-failing", Entity: "host/a/disk/x", Severity: api.Major}})
	})
	r.after(time.Second)
	if got := r.list(false); len(got) != 1 {
		t.Fatalf("%d alarms stand, want that of the disk", len(got))
	}
	r.update(func(tx *store.Tx) { store.Forget(tx, "a") })
	r.after(time.Second)
	r.after(time.Minute)
	if got := r.list(false); len(got) != 0 {
		t.Errorf("%s stands of a host that is forgotten", got[0].Kind)
	}
}

// TestMarks puts an alarm aside, and lets it get worse.
func TestMarks(t *testing.T) {
	r := newRig(t)
	say := func(severity api.Severity) {
		r.update(func(tx *store.Tx) {
			store.Hosts().Put(tx,
				&api.Host{
					ID: "a", Name: "worker-0", Phase: api.InService,
					HostStatus: api.HostStatus{Availability: api.Available},
				})
			tx.Reconcile("host/a", "host/a",
				[]api.Condition{{Kind: "disk-failing", Entity: "host/a/disk/x", Severity: severity}})
		})
		r.after(time.Second)
	}
	say(api.Major)
	ann := store.Actor{Name: "operator/ann"}
	a, err := r.manager.Acknowledge(t.Context(), ann, "disk-failing",
		&api.Annotation{Note: "the new disk comes on Monday"})
	if err != nil || a.Acknowledged.By != "operator/ann" {
		t.Fatalf("%+v, %v", a, err)
	}
	if _, err := r.manager.Shelve(
		t.Context(), ann, a.ID[:8], &api.Annotation{Until: r.clock.Add(31 * 24 * time.Hour)},
	); !api.Invalid.In(err) {
		t.Errorf("it is shelved for ever: %v", err)
	}
	if _, err := r.manager.Shelve(t.Context(), ann, a.ID[:8],
		&api.Annotation{Until: r.clock.Add(time.Hour)}); err != nil {
		t.Fatal(err)
	}
	if got := r.list(false); len(got) != 0 {
		t.Error("a shelved alarm is shown")
	}
	say(api.Critical)
	got := r.list(false)
	if len(got) != 1 || got[0].Acknowledged != nil || got[0].Shelved != nil {
		t.Errorf("a critical alarm stays aside: %+v", got)
	}
	if _, err := r.manager.Shelve(
		t.Context(), ann, a.ID, &api.Annotation{Until: r.clock.Add(time.Hour)},
	); !api.Conflict.In(err) {
		t.Errorf("a critical alarm is shelved: %v", err)
	}
	if _, err := r.manager.Acknowledge(t.Context(), ann, "host-offline", &api.Annotation{}); !api.NotFound.In(err) {
		t.Errorf("an alarm that does not stand is found: %v", err)
	}
	want := []string{"raised disk-failing", "acknowledged disk-failing", "shelved disk-failing", "worse disk-failing"}
	if events := r.events(); !slices.Equal(events, want) {
		t.Errorf("events are %q, want %q", events, want)
	}
}

// TestBudget: all alarms and events that the site keeps, each as large as can be, take a quarter of the store.
func TestBudget(t *testing.T) {
	r := newRig(t)
	long := strings.Repeat("<ä&\x00", 1000)
	id := "3f2a6c1e-0b7d-4a55-9a0e-5f0c6f1f2b3d"
	r.update(func(tx *store.Tx) {
		store.Hosts().Put(tx, &api.Host{
			ID: id, Name: "worker-0", Phase: api.InService,
			HostStatus: api.HostStatus{Availability: api.Available},
		})
		tx.Reconcile("host/"+id+"/program", "host/"+id, []api.Condition{
			{
				Kind: long, Entity: "host/" + id + "/" + long, Severity: api.Critical, Text: long, Next: long,
				CustomTitle: long, CustomRemedy: long,
			},
		})
	})
	r.after(time.Hour)
	size := func(v any) int {
		var text bytes.Buffer
		encoder := json.NewEncoder(&text)
		encoder.SetEscapeHTML(false)
		if err := encoder.Encode(v); err != nil {
			t.Fatal(err)
		}
		return text.Len()
	}
	err := r.store.View(t.Context(), func(tx *store.Tx) error {
		alarm := store.Alarms().List(tx)
		event := Events().List(tx)
		if len(alarm) != 1 || len(event) != 1 {
			t.Fatalf("%d alarms and %d events, want one of each", len(alarm), len(event))
		}
		const quarter = 512 << 20 / 4
		if all := 20_000*size(alarm[0]) + maxEvents*size(event[0]); all > quarter {
			t.Errorf("they take %d bytes, at most %d: an alarm %d, an event %d",
				all, quarter, size(alarm[0]), size(event[0]))
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}
