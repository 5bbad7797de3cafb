package host

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/store"
)

// watchtower is a manager on a store. The store's clock is that of the wall, which people and time servers set; the
// manager's only runs on.
type watchtower struct {
	*Manager
	t         *testing.T
	store     *store.Store
	wall, now time.Time
}

func newWatchtower(t *testing.T, hosts int) *watchtower {
	t.Helper()
	w := &watchtower{t: t, wall: noon, now: noon}
	s, err := store.Open(t.Context(),
		store.Config{Dir: t.TempDir(), Name: "c", Now: func() time.Time { return w.wall }})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Close)
	w.store = s
	var ids []string
	for i := range hosts {
		ids = append(ids, fmt.Sprintf("h%03d", i))
	}
	if err := s.Each(t.Context(), ids, func(tx *store.Tx, id string) error {
		h := joined()
		h.ID = id
		h.Name = id
		store.Hosts().Put(tx, h)
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	w.Manager = New(Config{Store: s, Now: func() time.Time { return w.now }})
	return w
}

func (w *watchtower) pass(d time.Duration) {
	w.wall = w.wall.Add(d)
	w.now = w.now.Add(d)
}

func (w *watchtower) report(id string) {
	w.t.Helper()
	r := &api.Report{
		Schema: 1, Phase: api.InService,
		HostReport: api.HostReport{Healthy: true, BootID: "b1", Origin: "disk"},
	}
	if _, err := w.Report(w.t.Context(), id, r); err != nil {
		w.t.Fatal(err)
	}
}

func (w *watchtower) ensure() {
	w.t.Helper()
	if err := w.Ensure(w.t.Context()); err != nil {
		w.t.Fatal(err)
	}
}

func (w *watchtower) host(id string) (h *api.Host) {
	w.t.Helper()
	if err := w.store.View(w.t.Context(), func(tx *store.Tx) error {
		h = store.Hosts().Get(tx, id)
		return nil
	}); err != nil {
		w.t.Fatal(err)
	}
	return h
}

// TestManySilent has a switch fail that 500 hosts hang on, and a few that do not.
func TestManySilent(t *testing.T) {
	w := newWatchtower(t, 503)
	w.pass(time.Minute)
	for i := range 3 {
		w.report(fmt.Sprintf("h%03d", i))
	}
	w.ensure()
	count := map[api.State]int{}
	if err := w.store.View(t.Context(), func(tx *store.Tx) error {
		for _, h := range store.Hosts().List(tx) {
			count[h.Availability]++
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	if count[api.Offline] != 500 || count[api.Available] != 3 {
		t.Errorf("500 of 503 hosts fell silent, and are shown as %v", count)
	}
}

// TestClockJumps sets the controller's clock, as its time server does when it first answers.
func TestClockJumps(t *testing.T) {
	for name, jump := range map[string]time.Duration{
		"back a day": -24 * time.Hour, "back ten years": -10 * 365 * 24 * time.Hour,
		"ahead ten years": 10 * 365 * 24 * time.Hour,
	} {
		w := newWatchtower(t, 1)
		w.report("h000")
		w.wall = w.wall.Add(jump)
		w.ensure()
		if h := w.host("h000"); h.Availability != api.Available {
			t.Errorf("%s: a living host is %s: %s", name, h.Availability, h.Reason)
		}
		w.report("h000")
		w.pass(time.Minute)
		w.ensure()
		since := "no report since " + w.wall.Add(-time.Minute).Format(time.RFC3339)
		if h := w.host("h000"); h.Availability != api.Offline || h.Reason != since {
			t.Errorf("%s: a dead host is %s: %s", name, h.Availability, h.Reason)
		}
	}
}

// TestIdleSiteWritesLittle has a host report for ten minutes in which nothing happens, with the evidence of failed
// releases.
func TestIdleSiteWritesLittle(t *testing.T) {
	w := newWatchtower(t, 1)
	r := &api.Report{
		Schema: 1, Phase: api.InService,
		HostReport: api.HostReport{Healthy: true, BootID: "b1", Origin: "disk", Vitals: &api.Vitals{Used: 1}},
	}
	for i := range 3 {
		log := make([]string, 200)
		for k := range log {
			log[k] = strings.Repeat("x", 100)
		}
		r.Software.Failures = append(
			r.Software.Failures,
			api.Failure{
				Release: "sha256:bad", Reason: fmt.Sprint(i), Log: log, Time: noon.Add(time.Duration(i) * time.Hour),
			},
		)
	}
	report := func() {
		r.Vitals = &api.Vitals{Used: r.Vitals.Used + 1}
		if _, err := w.Report(t.Context(), "h000", r); err != nil {
			t.Fatal(err)
		}
	}
	report()
	var from int64
	if err := w.store.View(t.Context(), func(tx *store.Tx) error { from = tx.Revision(); return nil }); err != nil {
		t.Fatal(err)
	}
	for range 120 {
		w.pass(5 * time.Second)
		report()
		w.ensure()
	}
	h := w.host("h000")
	if w.wall.Sub(h.LastSeen) > lastSeenInterval || h.Vitals.Used < r.Vitals.Used-7 {
		t.Errorf("last seen at %s, now it is %s; vitals %d of %d", h.LastSeen, w.wall, h.Vitals.Used, r.Vitals.Used)
	}
	if len(h.Software.Failures) != 3 || len(h.Software.Failures[2].Log) != 200 {
		t.Errorf("the evidence is gone")
	}
	var to int64
	if err := w.store.View(t.Context(), func(tx *store.Tx) error { to = tx.Revision(); return nil }); err != nil {
		t.Fatal(err)
	}
	if to-from > 21 {
		t.Errorf("ten idle minutes of one host cost %d writes", to-from)
	}
	// Who watches sees the host whole, though only the time was written.
	err := w.store.Watch(t.Context(), to-1, func(events []api.Event) error {
		var seen api.Host
		if err := json.Unmarshal(events[0].Object, &seen); err != nil {
			return err
		}
		if events[0].Kind != "host" || !seen.LastSeen.Equal(h.LastSeen) || len(seen.Software.Failures[0].Log) != 200 {
			t.Errorf("a watcher sees %s %.300s", events[0].Kind, events[0].Object)
		}
		return errSeen
	})
	if err != errSeen {
		t.Error(err)
	}
}

var errSeen = fmt.Errorf("seen")
