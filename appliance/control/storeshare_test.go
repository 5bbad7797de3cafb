package control

import (
	"errors"
	"math"
	"os"
	"runtime"
	"runtime/debug"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/manager/config"
	"roost/appliance/spec"
	"roost/appliance/store"
	"roost/test/scenario"
)

// TestStoreShare fills a small store. The alarm comes while Kubernetes can still create objects, and ends when the
// share is raised.
func TestStoreShare(t *testing.T) {
	db, err := store.Open(t.Context(), store.Config{Dir: t.TempDir(), Name: "a", Quota: 2 << 20})
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	s := &storeShare{control: &Control{core: core{store: db, configs: config.New(config.Config{Store: db})}}}
	round := func(share string, change func(*store.Tx)) (alarm *api.Alarm, u store.Usage) {
		t.Helper()
		_, err := db.Update(t.Context(), func(tx *store.Tx) error {
			site := &spec.SiteConfig{}
			site.Kubernetes = &spec.Kubernetes{StoreShare: share}
			store.SiteRevisions().Put(tx, &spec.SiteRevision{Revision: 1, Config: site})
			change(tx)
			return nil
		})
		_, _, copyErr := db.Snapshot(t.Context(), &strings.Builder{}) // commits the database, and so updates its size
		err = errors.Join(err, copyErr, s.Ensure(t.Context()), db.View(t.Context(), func(tx *store.Tx) (err error) {
			for _, a := range store.Alarms().List(tx) {
				if a.State != api.Cleared && a.QuietSince.IsZero() {
					alarm = a
				}
			}
			u, err = db.Usage(t.Context())
			return err
		}))
		if err != nil {
			t.Fatal(err)
		}
		return alarm, u
	}
	fill := func(tx *store.Tx) {
		store.TableOf[string]("filler").PutAs(tx, tx.NextID(), new(strings.Repeat("x", 16<<10)))
	}
	alarm, u := round("", fill)
	for alarm == nil && u.Bytes < u.Share {
		alarm, u = round("", fill)
	}
	if alarm == nil || alarm.Severity != api.Major || u.Bytes < u.Share/4*3 || u.Bytes >= u.Share {
		t.Fatalf("with the usage %+v, the alarm is %+v", u, alarm)
	}
	scenario.SawAlarm(t, alarm.Kind)
	round("1GiB", func(*store.Tx) {})
	if alarm, u := round("1GiB", func(*store.Tx) {}); alarm != nil || u.Share != 1<<30 {
		t.Errorf("after the share was raised, the usage is %+v, and the alarm %+v", u, alarm)
	}
	if _, lowered := round("", func(*store.Tx) {}); lowered.Share != u.Share {
		t.Errorf("without the setting, the usage is %+v", lowered)
	}
}

func TestMemoryLimit(t *testing.T) {
	units, err := os.ReadFile("../../recipes/parts/roostd.yaml")
	_, unit, _ := strings.Cut(string(units), "roost-control.service: |")
	if _, limit, _ := strings.Cut(unit, "MemoryMax="); !strings.HasPrefix(limit, "2G\n") || MemoryMax != 2<<30 {
		t.Errorf("the limit of the unit differs from MemoryMax: %v", err)
	}
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(math.MaxInt32))
	runtime.GC()
	if used := memoryUsed(); used <= 0 || used > 75 {
		t.Errorf("this process uses %g %% of its limit", used)
	}
}
