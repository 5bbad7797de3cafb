package application

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/component/application/helm"
	"roost/appliance/component/registry/pack"
	"roost/appliance/spec"
	"roost/appliance/store"
	"roost/images"
	"roost/test/scenario"
)

var errPowerCut = errors.New("power cut")

// world is a registry, a cluster and Helm, for one application. Its power can fail around each effect.
type world struct {
	cut func() bool // decides whether the power fails now

	missing   bool       // the registry has no packages
	revisions []revision // Helm's history
	live      string     // value of the objects in the cluster, or ""
	password  string     // value of the Secret
	snapshots []string
	upgrades  int // runs of helm upgrade
	problem   string
	migrated  string // value of a version that cannot become ready on the present data
}

type revision struct{ value, status string }

// entry returns an entry whose value decides how it behaves: one that begins with bad never becomes ready, and one that
// begins with invalid does not render.
func entry(value string) *spec.Application {
	return &spec.Application{
		Package: "till@" + string(images.DigestOf([]byte(value))), Values: spec.Values{"value": value},
		Secrets: map[string]map[string]spec.Secret{"till": {"admin": {Password: "word-" + value}}},
	}
}

func valueOf(a *spec.Application) string { return a.Values["value"].(string) }

// effect performs the parts of an effect, unless the power fails before, between or after them.
func (w *world) effect(parts ...func()) error {
	for _, part := range append(parts, func() {}) {
		if w.cut != nil && w.cut() {
			return errPowerCut
		}
		part()
	}
	return nil
}

func (w *world) Package(context.Context, images.Digest) (*pack.Package, error) {
	if w.missing {
		return nil, api.NotFound.Errorf("cannot find the package")
	}
	return &pack.Package{Chart: pack.Chart{Version: "1.0.0"}}, nil
}

func (w *world) OpenChart(context.Context, *pack.Package) (io.ReadCloser, error) {
	return io.NopCloser(strings.NewReader("")), nil
}

func (w *world) TagImages(context.Context, store.Actor, *pack.Package) error { return w.effect() }
func (w *world) prepare(context.Context, target, string) error               { return w.effect() }
func (w *world) clearAway(context.Context, target) error                     { return w.effect() }
func (w *world) unbind(context.Context, target) error                        { return w.effect() }
func (w *world) unready(context.Context, target) (string, error)             { return w.problem, nil }

func (w *world) restore(context.Context, target, *restore) error {
	return w.effect(func() { w.migrated = "" })
}

func (w *world) events(_ context.Context, t target, _ time.Time) []string {
	return []string{"the probe fails with " + t.Secrets["till"]["admin"].Password}
}

func (w *world) planRestore(_ context.Context, _ target, s *snapshot, _ string) (*restore, error) {
	return &restore{ID: s.ID, Claims: map[string]map[string]any{"data": {}}}, w.effect()
}

func (w *world) release(context.Context, target) (out release, err error) {
	for i, r := range w.revisions {
		out.Last = i + 1
		if r.status == "deployed" {
			out.Deployed = i + 1
		}
	}
	return out, w.effect()
}

func (w *world) snapshot(_ context.Context, _ target, id string) ([]string, error) {
	return []string{"data"}, w.effect(func() {
		if !slices.Contains(w.snapshots, id) {
			w.snapshots = append(w.snapshots, id)
		}
	})
}

func (w *world) pruneSnapshots(_ context.Context, _ target, keep []snapshot) error {
	return w.effect(func() {
		w.snapshots = slices.DeleteFunc(w.snapshots, func(id string) bool {
			return (&record{Snapshots: keep}).snapshot(id) == nil
		})
	})
}

func (w *world) writeSecrets(_ context.Context, t target, _ *spec.Application) error {
	return w.effect(func() { w.password = t.Secrets["till"]["admin"].Password })
}

func (w *world) helm(_ context.Context, _ target, job *helm.Job, _ io.Reader) error {
	switch job.Action {
	case helm.Uninstall:
		return w.effect(func() { w.revisions[len(w.revisions)-1].status = "uninstalling" }, func() { w.live = "" },
			func() { w.revisions = nil })
	case helm.Rollback:
		return w.deploy(w.revisions[job.Revision-1].value, "deployed")
	}
	w.upgrades++
	switch value := job.Values["value"].(string); {
	case len(w.revisions) > 0 && strings.HasSuffix(w.revisions[len(w.revisions)-1].status, "ing"):
		panic("an upgrade has found another operation in progress")
	case strings.HasPrefix(value, "invalid"):
		return &helm.FailedError{Reason: "the schema refuses word-" + value}
	case strings.HasPrefix(value, "bad"), value == w.migrated && !job.NoWait:
		return cmp.Or[error](w.deploy(value, "failed"), &helm.FailedError{Reason: "not ready"})
	default:
		return w.deploy(value, "deployed")
	}
}

func (w *world) deploy(value, status string) error {
	return w.effect(func() { w.revisions = append(w.revisions, revision{value, "pending"}) }, func() { w.live = value },
		func() { w.revisions[len(w.revisions)-1].status = status })
}

// model is a site with one application, whose record outlasts a power cut.
type model struct {
	*testing.T
	world
	facts
	stored []byte // the record
	clock  time.Time
	lives  int // number of workers so far
}

func (m *model) record() *record {
	r := &record{}
	if m.stored != nil {
		if err := json.Unmarshal(m.stored, r); err != nil {
			m.Fatal(err)
		}
	}
	return r
}

func (m *model) configure(e *spec.Application, confirmed bool) {
	m.entry = e
	m.removal = nil
	if e == nil && confirmed {
		m.removal = &store.ApplicationRemoval{}
	}
	m.revision++
}

// work runs a new worker until it is done or fails.
func (m *model) work() (done bool) {
	m.lives++
	w := &worker{name: "till", token: fmt.Sprint(m.lives), cluster: &m.world, registry: &m.world}
	w.now = func() time.Time {
		m.clock = m.clock.Add(time.Second)
		return m.clock
	}
	for range 100 {
		s := next(m.record(), &m.facts, w.token)
		if s == stepNone || s == stepForget && m.stored == nil {
			return true
		}
		changed, err := w.perform(m.Context(), s, *m.record(), &m.facts)
		if err != nil || m.effect(func() { m.save(changed) }) != nil {
			return false
		}
	}
	m.Fatal("the worker does not end")
	return false
}

func (m *model) save(r *record) {
	m.stored = nil
	if r != nil {
		m.stored, _ = json.Marshal(r)
	}
}

func (m *model) status() api.Application { return statusOf("till", m.record(), &m.facts, note{}) }

// check checks a site at rest.
func (m *model) check() {
	m.Helper()
	r := m.record()
	a := m.status()
	if shown, _ := json.Marshal(a); strings.Contains(string(shown), "word-") {
		m.Fatalf("the status has a secret: %s", shown)
	}
	switch {
	case r.Running == nil && (m.live != "" || len(m.revisions) > 0):
		m.Fatalf("no version runs, but the cluster has %q: %v", m.live, m.revisions)
	case r.Running != nil && (m.live != valueOf(&r.Running.Entry) || m.password != "word-"+m.live):
		m.Fatalf("%v should run, but the cluster has %q with %q", r.Running.Entry, m.live, m.password)
	case m.live != "" && (!strings.HasPrefix(m.live, "good") || m.revisions[len(m.revisions)-1].status != "deployed"):
		m.Fatalf("%q remains, with the history %v", m.live, m.revisions)
	case m.removal != nil && m.stored != nil:
		m.Fatalf("the removed application is %s", a.State)
	case m.entry != nil && (a.State == api.ApplicationReady) != (m.live == valueOf(m.entry)),
		m.entry != nil && a.IsChanging():
		m.Fatalf("%v is %s, and %q runs", m.entry, a.State, m.live)
	case len(r.Snapshots) > keptSnapshots+4 || len(m.snapshots) > keptSnapshots+5:
		m.Fatalf("the snapshots are %v", m.snapshots)
	}
	for _, s := range r.Snapshots {
		if !slices.Contains(m.snapshots, s.ID) {
			m.Fatalf("the snapshots %s are listed, but the cluster has %v", s.ID, m.snapshots)
		}
	}
}

// TestPowerCutAtEachStep cuts the power once in each change. The result is the same as without that.
func TestPowerCutAtEachStep(t *testing.T) {
	for _, c := range []struct{ from, to, want string }{
		{"", "good", "good"}, {"", "bad", ""}, {"", "invalid", ""}, {"good", "", ""},
		{"good", "good2", "good2"}, {"good", "bad", "good"}, {"good", "invalid", "good"},
	} {
		for at, reached := 1, true; reached; at++ {
			m := &model{T: t}
			if c.from != "" {
				m.configure(entry(c.from), false)
				m.work()
			}
			m.configure(nil, true)
			if c.to != "" {
				m.configure(entry(c.to), false)
			}
			m.upgrades = 0
			effects := 0
			m.cut = func() bool { effects++; return effects == at }
			reached = !m.work()
			if !m.work() || m.live != c.want || m.upgrades > 2 {
				t.Fatalf("%+v, cut at %d: %q runs after %d upgrades", c, at, m.live, m.upgrades)
			}
			m.check()
		}
	}
}

// TestModel changes the configuration at random, also in the middle of a step, and cuts the power at random.
func TestModel(t *testing.T) {
	seed := scenario.Seed(t)
	for run := range uint64(60) {
		random := rand.New(rand.NewPCG(seed, run))
		m := &model{T: t}
		for range 20 {
			m.cut = func() bool { return random.IntN(15) == 0 }
			for range 1 + random.IntN(3) {
				m.disturb(random)
			}
			m.hold = ""
			m.missing = false
			for !m.work() {
			}
			m.check()
			upgrades := m.upgrades
			if !m.work() || m.upgrades != upgrades {
				t.Fatal("a site at rest has tried again")
			}
		}
	}
}

func (m *model) disturb(random *rand.Rand) {
	values := []string{"good1", "good2", "good3", "bad1", "bad2", "invalid"}
	switch n := random.IntN(10); n {
	case 0, 1:
		m.configure(nil, n == 0)
	case 2:
		m.hold = "the site waits for its data"
	case 3:
		m.missing = true
	default:
		m.configure(entry(values[random.IntN(len(values))]), false)
	}
	before := fmt.Sprint(m.revisions, m.live, m.password, m.snapshots)
	r := m.record()
	m.work()
	isHeld := m.hold != "" || !r.isBusy() && m.removal == nil && (m.missing || m.entry == nil)
	if after := fmt.Sprint(m.revisions, m.live, m.password, m.snapshots); isHeld && after != before {
		m.Fatalf("with %+v, the cluster has changed from %s to %s", m.facts, before, after)
	}
}

func TestAdoption(t *testing.T) {
	m := &model{T: t}
	m.deploy("good0", "deployed")
	for _, c := range []struct {
		value string
		adopt bool
		want  string
	}{{"good1", false, "good0"}, {"bad", true, "good0"}, {"", false, "good0"}, {"good1", true, "good1"}} {
		m.configure(nil, true)
		if c.value != "" {
			m.configure(entry(c.value), false)
			m.entry.Adopt = c.adopt
		}
		if !m.work() || m.live != c.want {
			t.Errorf("%+v: %q runs: %+v", c, m.live, m.status())
		}
	}
}

func TestSecondInterruptionFails(t *testing.T) {
	m := &model{T: t}
	m.configure(entry("good1"), false)
	m.work()
	m.configure(entry("good2"), false)
	m.upgrades = 0
	m.cut = func() bool { return m.live == "good2" && next(m.record(), &m.facts, fmt.Sprint(m.lives)) == stepApply }
	for !m.work() {
	}
	if a := m.status(); m.upgrades != 2 || a.State != api.ApplicationFailed || m.live != "good1" {
		t.Errorf("%q runs after %d upgrades: %+v", m.live, m.upgrades, a)
	}
}

// TestSnapshotsOutlastFailedAttempts keeps the data from before the first failed migration.
func TestSnapshotsOutlastFailedAttempts(t *testing.T) {
	var list []snapshot
	var got [][]string
	for i, running := range []int64{1, 2, 2, 2, 2, 3} {
		taken := api.ApplicationSnapshots{ID: fmt.Sprint(i)}
		list = snapshotsAfter(list, snapshot{ApplicationSnapshots: taken, Running: running})
		var ids []string
		for _, s := range list {
			ids = append(ids, s.ID)
		}
		got = append(got, ids)
	}
	want := [][]string{{"0"}, {"1", "0"}, {"2", "1", "0"}, {"3", "2", "1", "0"}, {"4", "3", "1", "0"}, {"5", "4"}}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("kept %v, want %v", got, want)
	}
}

// TestSnapshotsOutlastRollbacks repeats a rollback, which alternates between two packages.
func TestSnapshotsOutlastRollbacks(t *testing.T) {
	var list []snapshot
	packages := []string{"1", "2", "1", "2", "1", "2", "1", "3", "4"}
	for i, next := range packages[1:] {
		taken := api.ApplicationSnapshots{ID: fmt.Sprint(i), Package: packages[i]}
		list = snapshotsAfter(list, snapshot{ApplicationSnapshots: taken, Running: int64(i), Before: next})
		if hasFirst := list[len(list)-1].ID == "0"; hasFirst != (next <= "2") || len(list) > 4 {
			t.Errorf("attempt %d keeps %+v", i, list)
		}
	}
}

func TestLimitedRemovals(t *testing.T) {
	for _, c := range []struct {
		removal     store.ApplicationRemoval
		clusterWide bool
		want        string
	}{
		{store.ApplicationRemoval{Undoes: 1}, false, ""}, {store.ApplicationRemoval{Undoes: 2}, false, "good"},
		{store.ApplicationRemoval{Admin: true}, true, ""}, {store.ApplicationRemoval{}, true, "good"},
	} {
		m := &model{T: t}
		m.configure(entry("good"), false)
		m.entry.ClusterWide = c.clusterWide
		m.work()
		m.configure(nil, false)
		m.removal = &c.removal
		if !m.work() || m.live != c.want {
			t.Errorf("%+v: %q runs", c, m.live)
		}
	}
}

func TestSnapshotsEndWithTheirData(t *testing.T) {
	m := &model{T: t}
	for _, value := range []string{"good1", "good2"} {
		m.configure(entry(value), false)
		m.work()
	}
	r := m.record()
	r.Restore = &restore{ID: r.Snapshots[0].ID}
	m.save(r)
	m.emptied++
	m.hold = "the site waits for its data"
	m.work()
	if r := m.record(); len(r.Snapshots) > 0 || r.Restore != nil {
		t.Errorf("the record is %+v", r)
	}
}
