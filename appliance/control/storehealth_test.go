package control

import (
	"log/slog"
	"math"
	"slices"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/manager/fault"
	"roost/appliance/spec"
	"roost/appliance/store"
	"roost/test/scenario"
)

func TestSlowest(t *testing.T) {
	all := math.Inf(1)
	before := map[float64]uint64{0.128: 900, 0.256: 990, 0.512: 1000, all: 1000}
	for name, test := range map[string]struct {
		after map[float64]uint64
		want  float64
	}{
		"none since":             {before, 0},
		"99 of 100 are fast":     {map[float64]uint64{0.128: 999, 0.256: 1089, 0.512: 1099, all: 1100}, 0},
		"98 of 100 are fast":     {map[float64]uint64{0.128: 998, 0.256: 1088, 0.512: 1100, all: 1100}, 0.256},
		"some take many seconds": {map[float64]uint64{0.128: 950, 0.256: 1040, 0.512: 1050, all: 1100}, 0.512},
	} {
		if got := percentile99(before, test.after); got != test.want {
			t.Errorf("%s: the slowest take %g s, want %g", name, got, test.want)
		}
	}
}

// TestSelf holds what a controller says of its store, also while a value is close to its limit.
func TestSelf(t *testing.T) {
	s := &storeHealth{
		control:    &Control{core: core{config: Config{Self: &api.Host{ID: "a", Name: "controller-0"}}}},
		severities: map[string]api.Severity{},
	}
	for _, step := range []struct {
		used, slowest, memory float64
		want                  []string
	}{
		{79, 0.128, 49, nil},
		{81, 0.256, 0, []string{"major store-full", "minor store-slow"}},
		{71, 0.128, 0, []string{"major store-full", "minor store-slow"}},
		{96, 2, 0, []string{"critical store-full", "major store-slow"}},
		{69, 0.064, 0, nil},
		{0, 0, 51, []string{"major control-plane-memory-high"}},
	} {
		var got []string
		for _, c := range s.hostConditions(step.used, step.slowest, step.memory) {
			scenario.SawAlarm(t, c.Kind)
			got = append(got, string(c.Severity)+" "+c.Kind)
			if c.Entity != "host/a" || c.Text == "" {
				t.Errorf("a condition is %+v", c)
			}
		}
		if !slices.Equal(got, step.want) {
			t.Errorf("%g %% used, the slowest take %g s: %q, want %q", step.used, step.slowest, got, step.want)
		}
	}
}

// TestOwnLimits holds the store against the limits of the site.
func TestOwnLimits(t *testing.T) {
	db, err := store.Open(t.Context(), store.Config{Dir: t.TempDir(), Name: "a"})
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	s := &storeHealth{
		control:    &Control{core: core{config: Config{Self: &api.Host{ID: "a", Name: "controller-0"}}}},
		severities: map[string]api.Severity{},
	}
	limit := 60.0
	_, err = db.Update(t.Context(), func(tx *store.Tx) error {
		alarms := spec.Alarms{"store-full": {Limit: &limit, Severity: "minor"}}
		store.SiteRevisions().Put(tx, &spec.SiteRevision{Revision: 1, Config: &spec.SiteConfig{
			Shared: spec.Shared{Alarms: alarms},
		}})
		s.kinds = fault.ReadKinds(tx)
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if got := s.hostConditions(65, 0, 0); len(got) != 1 || got[0].Severity != api.Minor {
		t.Errorf("a store of which 65 %% are used, with a limit of 60: %+v", got)
	}
}

// TestTakeovers has other controllers become active, now and then or all the time.
func TestTakeovers(t *testing.T) {
	now := time.Date(2026, 12, 20, 3, 0, 0, 0, time.UTC)
	for name, test := range map[string]struct {
		epochs     []int64
		every      time.Duration
		leaderless string
		want       []string
	}{
		"no change":          {[]int64{7, 7, 7, 7, 7, 7}, time.Minute, "", nil},
		"one controller":     {[]int64{0, 0, 0, 0, 0, 0}, time.Minute, "", nil},
		"three takeovers":    {[]int64{7, 8, 9, 10, 10}, time.Minute, "", nil},
		"four takeovers":     {[]int64{7, 8, 9, 10, 11}, 3 * time.Minute, "", []string{"store-unsteady"}},
		"four at once":       {[]int64{7, 11}, time.Minute, "", []string{"store-unsteady"}},
		"four in one hour":   {[]int64{7, 8, 9, 10, 11}, 15 * time.Minute, "", nil},
		"none can take over": {[]int64{7}, time.Minute, "controller-1 cannot be reached", []string{"quorum-lost"}},
	} {
		s := &storeHealth{}
		got := []string(nil)
		for n, epoch := range test.epochs {
			got = nil
			for _, c := range s.siteConditions(test.leaderless, epoch, now.Add(time.Duration(n)*test.every)) {
				scenario.SawAlarm(t, c.Kind)
				got = append(got, c.Kind)
			}
		}
		if !slices.Equal(got, test.want) {
			t.Errorf("%s: %q, want %q", name, got, test.want)
		}
	}
}

// TestDamaged: who cannot read its copy of the store says so by the host's daemon.
func TestDamaged(t *testing.T) {
	root := t.TempDir()
	s := &status{root: root}
	s.setConditions(slog.New(slog.DiscardHandler),
		damaged(&api.Assignment{Host: "a", Name: "controller-0"}, store.ErrDamaged))
	said, err := Conditions(root)
	if err != nil || len(said) != 1 || said[0].Kind != "store-damaged" || said[0].Severity != api.Critical ||
		said[0].Entity != "host/a" {
		t.Fatalf("the daemon hears %+v, %v", said, err)
	}
	scenario.SawAlarm(t, said[0].Kind)
}

// TestHangs has the watchdog end a control plane twice. The next one, and the daemon, know it from a file.
func TestHangs(t *testing.T) {
	root := t.TempDir()
	log := slog.New(slog.DiscardHandler)
	now := time.Now()
	for n := range 3 {
		s := &status{root: root}
		if err := s.loadHangs(); err != nil {
			t.Fatal(err)
		}
		wrong := s.hangConditions("a", "controller-0", now)
		if len(wrong) != n/2 {
			t.Fatalf("after %d hangs: %+v", n, wrong)
		}
		if later := s.hangConditions("a", "controller-0", now.Add(2*time.Hour)); later != nil {
			t.Errorf("hours after %d hangs: %+v", n, later)
		}
		s.setConditions(log, wrong)
		s.recordHang(log, now)
		s.cancelHang(log) // which does not count
		s.recordHang(log, now.Add(time.Duration(n)*time.Minute))
	}
	if said, err := Conditions(root); err != nil || len(said) != 1 || said[0].Kind != "daemon-stuck" {
		t.Errorf("the daemon hears %+v, %v", said, err)
	}
}

// TestOwnStore reads how a real store does.
func TestOwnStore(t *testing.T) {
	s, err := store.Open(t.Context(), store.Config{Dir: t.TempDir(), Name: "c1"})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	before, err := s.FsyncHistogram()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := s.Update(t.Context(), func(tx *store.Tx) error {
		store.Sites().Put(tx, &api.Site{Schema: 1, Name: "lab"})
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	after, err := s.FsyncHistogram()
	if all := math.Inf(1); err != nil || after[all] <= before[all] || len(after) < 10 {
		t.Errorf("saved %d times before a change and %d after it, by %d limits: %v",
			before[all], after[all], len(after), err)
	}
	if u, err := s.Usage(t.Context()); err != nil || u.Bytes <= 0 || u.Bytes > 1<<20 || u.Limit() != 512<<20 {
		t.Errorf("a new store has the usage %+v: %v", u, err)
	}
}
