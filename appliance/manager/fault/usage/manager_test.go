package usage

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"reflect"
	"testing"
	"testing/iotest"
	"time"

	"roost/appliance/api"
	"roost/appliance/store"
)

// site is controllers a, b and c with one store and one clock.
type site struct {
	testing.TB
	store       *store.Store
	now         time.Time
	dir         string
	controllers map[string]*Manager // the others do not respond
	cursors     map[string]map[string]*string
	cut         bool // responses end early
	sent        int  // bytes of all responses
}

func newSite(t testing.TB, hosts int) *site {
	st, err := store.Open(t.Context(), store.Config{Dir: t.TempDir(), Name: "c"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(st.Close)
	s := &site{
		TB: t, store: st, now: noon, dir: t.TempDir(), controllers: map[string]*Manager{},
		cursors: map[string]map[string]*string{},
	}
	s.update(func(tx *store.Tx) {
		store.Sites().Put(tx, &api.Site{Schema: 1, Controllers: []string{"https://a", "https://b", "https://c"}})
	})
	for i := range hosts {
		s.update(func(tx *store.Tx) {
			store.Hosts().Put(tx, &api.Host{Schema: 1, ID: hostID(i), Name: fmt.Sprint("w", i), Phase: api.InService})
		})
	}
	return s
}

func hostID(i int) string { return fmt.Sprintf("%036d", i) }

func (s *site) update(f func(*store.Tx)) {
	if _, err := s.store.Update(s.Context(), func(tx *store.Tx) error { f(tx); return nil }); err != nil {
		s.Fatal(err)
	}
}

func (s *site) start(name string) *Manager {
	s.cursors[name] = map[string]*string{}
	s.controllers[name] = New(Config{
		Store: s.store, Dir: filepath.Join(s.dir, name), Self: "https://" + name, Transport: s,
		Now: func() time.Time { return s.now },
	})
	return s.controllers[name]
}

func (s *site) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	m := s.controllers[r.Host]
	if m == nil {
		http.NotFound(w, r)
		return w.Result(), nil
	}
	err := m.Export(w, r.URL.Query().Get("after"))
	response := w.Result()
	if s.cut {
		half := bytes.NewReader(w.Body.Bytes()[:w.Body.Len()/2])
		response.Body = io.NopCloser(io.MultiReader(half, iotest.ErrReader(io.ErrUnexpectedEOF)))
	}
	if r.Host == "a" {
		s.sent += w.Body.Len()
	}
	return response, err
}

func (s *site) synchronize(name string) {
	s.controllers[name].synchronize(s.Context(), s.cursors[name])
}

// record lets a controller be active for some minutes.
func (s *site) record(name string, minutes int) {
	for range minutes {
		s.now = s.now.Add(time.Minute)
		s.controllers[name].Observe(hostID(0), api.Usage{api.GaugeCPU: 0.5})
		if err := s.controllers[name].Record(s.Context()); err != nil {
			s.Fatal(err)
		}
	}
}

func (s *site) graphs(name string) *api.Graphs {
	g, err := s.controllers[name].HostGraphs(s.Context(), "w0", "hour")
	if err != nil {
		s.Fatal(err)
	}
	return g
}

func TestGraphsSurviveFailover(t *testing.T) {
	s := newSite(t, 1)
	expect := func(when, name string, points int) {
		t.Helper()
		if got := len(s.graphs(name).Points); got != points {
			t.Fatalf("%s, %s has %d points, want %d", when, name, got, points)
		}
	}
	a := s.start("a")
	_ = s.start("b")
	s.record("a", 10)
	s.cut = true
	s.synchronize("b")
	s.cut = false
	s.synchronize("b")
	expect("after an interrupted copy", "b", 10)
	s.sent = 0
	s.synchronize("b")
	if s.sent > 50 {
		t.Errorf("a copy without changes has %d bytes", s.sent)
	}

	s.record("a", 1)
	stopped, stop := context.WithCancel(t.Context())
	stop()
	a.Replicate(stopped)
	delete(s.controllers, "a")
	s.record("b", 5)
	s.synchronize("b")
	expect("after the failover", "b", 15)

	s.start("a")
	expect("after its restart", "a", 11)
	s.start("c")
	for _, name := range []string{"a", "b", "c"} {
		s.synchronize(name)
		expect("with all controllers", name, 16)
	}

	s.update(func(tx *store.Tx) { store.Hosts().Delete(tx, hostID(0)) })
	s.synchronize("c")
	s.synchronize("c")
	if subjects, _ := s.controllers["c"].history().state(); len(subjects) > 0 {
		t.Errorf("a forgotten host remains: %v", subjects)
	}
}

func TestAlarmsAndUpdatesAreMarked(t *testing.T) {
	s := newSite(t, 2)
	s.start("a")
	s.update(func(tx *store.Tx) {
		for _, a := range []struct {
			kind     string
			host     int
			severity api.Severity
			state    api.State
		}{
			{"disk-worn", 0, api.Minor, api.Active}, {"link-down", 0, api.Major, api.Active},
			{"pending", 0, api.Critical, api.Pending}, {"elsewhere", 1, api.Critical, api.Active},
		} {
			c := api.Condition{Kind: a.kind, Entity: "host/" + hostID(a.host) + "/part/1", Severity: a.severity}
			store.Alarms().Put(tx, &api.Alarm{Schema: 1, ID: c.AlarmID(), Condition: c, State: a.state})
		}
		h := store.Hosts().Get(tx, hostID(0))
		h.Software.Wanted = &api.Release{Version: "2\tb\n"}
		h.Software.Phase = api.UpdateArmed
		store.Hosts().Put(tx, h)
	})
	s.record("a", 2)
	s.start("b")
	s.synchronize("b")
	from := noon.Add(time.Minute)
	to := noon.Add(3 * time.Minute)
	want := []api.GraphMark{
		{Kind: "alarm", Name: "link-down", Severity: api.Major, From: from, To: to},
		{Kind: "update", Name: "2 b", From: from, To: to},
	}
	if got := s.graphs("b").Marks; !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v", got)
	}
}

func TestCurrentOmitsImpossibleAndOldValues(t *testing.T) {
	s := newSite(t, 2)
	m := s.start("a")
	m.Observe(hostID(0), api.Usage{
		"cpu": 7, "memory": 0.1, "diskRead": -1, "diskWrite": 1e300, "temperature": -12.5, "ofALaterRelease": 1,
		"uptime": -1, "load1": 1e300,
	})
	m.samples[hostID(1)] = sample{*cpu(1), nil, time.Now().Add(-2 * maxSampleAge)}
	got, err := m.Current(t.Context())
	if err != nil || !maps.Equal(got.Hosts[0].Usage, api.Usage{"memory": 0.1, "temperature": -12.5}) ||
		got.Hosts[1].Usage != nil {
		t.Errorf("got %+v, %v", got, err)
	}
}

// TestTotalWeighsHostsBySize has a large busy host, a small idle one with fewer gauges, and one that is offline.
func TestTotalWeighsHostsBySize(t *testing.T) {
	s := newSite(t, 3)
	s.update(func(tx *store.Tx) {
		for i, n := range []int{6, 2, 100} {
			h := store.Hosts().Get(tx, hostID(i))
			h.CPUs = n
			h.Memory = int64(1000 * n)
			store.Hosts().Put(tx, h)
		}
	})
	m := s.start("a")
	m.Observe(hostID(0), api.Usage{"cpu": 1, "memory": 0.5, "disk": 0.25, "diskSize": 400, "uptime": 31536001})
	m.Observe(hostID(1), api.Usage{"cpu": 0, "memory": 1, "disk": 1})
	want := api.Usage{"cpu": 0.75, "cpuCount": 8, "memory": 0.625, "memorySize": 8000, "disk": 0.25, "diskSize": 400}
	if got, err := m.Current(t.Context()); err != nil || !maps.Equal(got.Total, want) ||
		got.Hosts[0].Usage["uptime"] != 31536001 {
		t.Errorf("got %+v, %v", got, err)
	}
}

// TestCopyAfterAClockStep starts a controller whose clock has stood still while it was off.
func TestCopyAfterAClockStep(t *testing.T) {
	s := newSite(t, 1)
	s.start("a")
	s.start("b")
	s.record("a", 60)
	s.synchronize("b")
	stopped := s.now
	s.record("a", 120)
	correct := s.now
	for _, s.now = range []time.Time{stopped, correct} {
		s.synchronize("b")
	}
	if got := len(s.graphs("b").Points); got != 60 {
		t.Errorf("after the step, it has %d points of the last hour", got)
	}
}
