package probe

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/catalogue"
	"roost/appliance/spec"
	"roost/test/scenario"
)

// host is a host whose /proc and /sys are made up.
type host struct {
	*Probes
	t      *testing.T
	config spec.Config
	time   time.Time
	past   *history
}

// memoryState is a disk that is never slow: probes do not wait long for a write.
type memoryState struct{ files sync.Map }

func (m *memoryState) Read(name string) ([]byte, error) {
	if b, ok := m.files.Load(name); ok {
		return b.([]byte), nil
	}
	return nil, os.ErrNotExist
}

func (m *memoryState) Write(name string, b []byte) error {
	m.files.Store(name, b)
	return nil
}

func newHost(t *testing.T, files map[string]string) *host {
	t.Helper()
	h := &host{t: t, config: spec.Config{Hostname: "worker-0"}, time: time.Date(2026, 12, 20, 12, 0, 0, 0, time.UTC)}
	h.Probes = &Probes{
		Root:      t.TempDir(),
		ID:        "h1",
		Config:    func() (*spec.Config, error) { return &h.config, nil },
		Hardware:  func() (*api.Inventory, error) { return &api.Inventory{}, nil },
		State:     &memoryState{},
		Reconcile: func(string, []api.Condition) {},
		Now:       func() time.Time { return h.time },
		Log:       slog.New(slog.DiscardHandler),
	}
	h.set(files)
	h.past = h.load("test")
	return h
}

// set writes files; one that begins with -> is a symbolic link.
func (h *host) set(files map[string]string) {
	h.t.Helper()
	for name, text := range files {
		path := filepath.Join(h.Root, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			h.t.Fatal(err)
		}
		err := error(nil)
		if to, is := strings.CutPrefix(text, "-> "); is {
			err = os.Symlink(to, path)
		} else {
			err = os.WriteFile(path, []byte(text), 0o644)
		}
		if err != nil {
			h.t.Fatal(err)
		}
	}
}

// after returns what a look finds after a time, a line for each condition: severity, kind, part of the host, text.
func (h *host) after(d time.Duration, find func(context.Context, *result)) string {
	h.t.Helper()
	h.time = h.time.Add(d)
	f := h.begin(h.past)
	find(h.t.Context(), f)
	var lines []string
	for _, c := range f.end() {
		h.check(c)
		scenario.SawAlarm(h.t, c.Kind)
		entity := strings.TrimPrefix(strings.TrimPrefix(c.Entity, "host/h1"), "/")
		lines = append(lines, strings.Join(strings.Fields(string(c.Severity)+" "+c.Kind+" "+entity), " ")+": "+c.Text)
	}
	slices.Sort(lines)
	return strings.Join(lines, "\n")
}

// check compares a condition with its kind in the catalogue.
func (h *host) check(c api.Condition) {
	h.t.Helper()
	kind, known := catalogue.Get(c.Kind)
	about := "host"
	parts := strings.SplitN(c.Entity, "/", 4)
	if len(parts) > 2 {
		about += "/" + parts[2]
	}
	if !known || kind.Planned || kind.Entity != about || c.Severity == "" {
		h.t.Errorf("the catalogue has %s (planned: %v) about %q, not %+v", kind.ID, kind.Planned, kind.Entity, c)
	}
}

func (h *host) want(what, got string, want ...string) {
	h.t.Helper()
	slices.Sort(want)
	if got != strings.Join(want, "\n") {
		h.t.Errorf("%s:\ngot  %s\nwant %s", what, got, strings.Join(want, "\n     "))
	}
}

// TestHanging: a look that a device holds up stops no other, is begun once, and what it said stands.
func TestHanging(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHost(t, nil)
		h.Now = time.Now
		var mu sync.Mutex
		said := map[string]int{}
		var begun atomic.Int64
		h.Reconcile = func(source string, wrong []api.Condition) {
			mu.Lock()
			defer mu.Unlock()
			said[source]++
		}
		release := make(chan struct{})
		ctx, cancel := context.WithCancel(t.Context())
		var group sync.WaitGroup
		for _, l := range []probe{
			{name: "good", interval: time.Second, check: func(context.Context, *result) {}},
			{name: "hanging", interval: time.Second, check: func(context.Context, *result) { begun.Add(1); <-release }},
		} {
			group.Go(func() { h.loop(ctx, l) })
		}
		time.Sleep(time.Minute)
		synctest.Wait()
		mu.Lock()
		if said["good"] < 60 || said["hanging"] != 0 || begun.Load() != 1 {
			t.Errorf("settled %v, the hanging look was begun %d times", said, begun.Load())
		}
		mu.Unlock()
		cancel()
		group.Wait() // although one still hangs
		close(release)
	})
}

// TestApart: a device that hangs is asked once, and answers when it returns.
func TestApart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var a boundedCall[int]
		var calls atomic.Int64
		release := make(chan struct{})
		hang := func() int { n := calls.Add(1); <-release; return int(n) }
		began := time.Now()
		for range 10 {
			if _, done := a.do(t.Context(), "sda", time.Second, hang); done {
				t.Fatal("a device that hangs has answered")
			}
		}
		if took := time.Since(began); calls.Load() != 1 || took > 1100*time.Millisecond {
			t.Errorf("%d calls, and %s lost", calls.Load(), took)
		}
		if n, done := a.do(t.Context(), "sdb", time.Second, func() int { return 7 }); n != 7 || !done {
			t.Error("another device is held up")
		}
		close(release)
		synctest.Wait()
		if n, done := a.do(t.Context(), "sda", time.Second, hang); n != 1 || !done {
			t.Errorf("the answer is %d, %v", n, done)
		}
	})
}

// TestRestart: rates and limits go on over a restart of the daemon, and counters begin anew with the machine.
func TestRestart(t *testing.T) {
	h := newHost(t, map[string]string{"proc/sys/kernel/random/boot_id": "one\n"})
	begin := func() *result { h.past = h.load("x"); return h.begin(h.past) }
	f := begin()
	f.delta("errors", 5)
	f.count("errors", 2, time.Hour)
	f.measure("filesystem-full", "filesystem/var", 86, 1, func(float64) string { return "" })
	f.end()
	h.save("x", h.past)

	h.time = h.time.Add(time.Minute)
	f = begin()
	if n := f.delta("errors", 6); n != 1 {
		t.Errorf("a counter grew by %d over a restart of the daemon", n)
	}
	if n, since := f.count("errors", 1, time.Hour); n != 3 || !since.Equal(h.time.Add(-time.Minute)) {
		t.Errorf("%d events since %s", n, since)
	}
	f.measure("filesystem-full", "filesystem/var", 82, 1, func(float64) string { return "" })
	if len(f.end()) != 1 {
		t.Error("a value close to its limit ended an alarm at a restart")
	}
	h.save("x", h.past)

	h.set(map[string]string{"proc/sys/kernel/random/boot_id": "two\n"})
	if n := begin().delta("errors", 9); n != 0 {
		t.Errorf("a counter grew by %d over a restart of the machine", n)
	}
	if err := h.State.Write(stateFile("x"), []byte("{")); err != nil {
		t.Fatal(err)
	}
	if n, _ := begin().count("errors", 0, time.Hour); n != 0 {
		t.Error("something was read from a broken file")
	}
}

// TestText: a value that changes a little changes no text, because each change is sent.
func TestText(t *testing.T) {
	h := newHost(t, nil)
	texts := map[string]bool{}
	for _, value := range []float64{90.4, 90.6, 90.4, 91.1, 90.7, 90.2} {
		f := h.begin(h.past)
		f.measure("filesystem-full", "filesystem/var", value, 1,
			func(shown float64) string { return time.Duration(shown).String() })
		for _, c := range f.end() {
			texts[c.Text] = true
		}
	}
	if len(texts) != 2 { // 90 and 91
		t.Errorf("texts: %v", texts)
	}
}

func remove(t *testing.T, h *host, name string) {
	t.Helper()
	if err := os.Remove(filepath.Join(h.Root, name)); err != nil {
		t.Fatal(err)
	}
}

// TestBlind: what cannot be seen is neither wrong nor over.
func TestBlind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHost(t, nil)
		h.Now = time.Now
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		looks := 0
		settled := 0
		h.Reconcile = func(_ string, wrong []api.Condition) { settled += len(wrong) }
		h.loop(ctx, probe{name: "x", interval: time.Second, check: func(_ context.Context, f *result) {
			looks++
			f.inconclusive = looks%2 == 0
			if !f.inconclusive {
				f.measure("filesystem-full", "filesystem/var", 99-float64(looks), 1,
					func(float64) string { return "" })
			}
		}})
		if settled != looks/2 && settled != looks/2+1 {
			t.Errorf("%d of %d looks were settled", settled, looks)
		}
	})
}

// slowState is a disk that hangs.
type slowState struct {
	State
	release chan struct{}
}

func (s slowState) Write(name string, b []byte) error {
	<-s.release
	return s.State.Write(name, b)
}

// TestSlowState: a disk that hangs holds up what is remembered, not what is seen.
func TestSlowState(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHost(t, nil)
		release := make(chan struct{})
		h.Now = time.Now
		h.State = slowState{h.State, release}
		ctx, cancel := context.WithCancel(t.Context())
		var settled, looks atomic.Uint64
		h.Reconcile = func(string, []api.Condition) { settled.Add(1) }
		ended := make(chan struct{})
		go func() {
			defer close(ended)
			h.loop(ctx, probe{name: "x", interval: time.Second, check: func(_ context.Context, f *result) {
				f.delta("looks", looks.Add(1))
			}})
		}()
		time.Sleep(10 * time.Minute)
		synctest.Wait()
		if n := settled.Load(); n < 500 {
			t.Errorf("settled %d times in 10 minutes", n)
		}
		close(release)
		time.Sleep(3 * time.Minute)
		cancel()
		<-ended
		if kept := h.load("x").Counts["looks"]; kept != looks.Load() {
			t.Errorf("%d of %d looks are remembered", kept, looks.Load())
		}
	})
}
