package data

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/backup/worker"
	"roost/appliance/spec"
	"roost/appliance/store"
	"roost/test/scenario"
)

// savedAgo gives the site and each of its disks a backup of some age.
func (s *site) savedAgo(age time.Duration) {
	s.with(func() {
		s.backups = nil
		for _, key := range []string{"claim/pv", "site/site", "vm/1", "vm/6", "volume/4", "volume/5"} {
			kind, id, _ := strings.Cut(key, "/")
			s.backups = append(s.backups, api.DataBackup{ID: key, Kind: kind, Item: id, Time: time.Now().Add(-age)})
		}
	})
}

// pass moves the status into the past, and waits for the frequent run that is then due.
func (s *site) pass(elapsed time.Duration) string {
	s.update(func(tx *store.Tx) {
		status := storedStatus(tx)
		status.Since = status.Since.Add(-elapsed)
		status.Frequent = nil
		store.DataBackups().PutAs(tx, kind, status)
		s.addJob(tx, status, store.Actor{Name: scheduler}, ActionFrequent, "")
	})
	return s.await(ended)
}

// alarmsAfter returns the texts of an alarm at a time from now.
func (s *site) alarmsAfter(after time.Duration, alarm string) (text string) {
	s.config.Store.View(s.t.Context(), func(tx *store.Tx) error {
		config, status, _ := s.load(tx)
		for _, c := range conditions(config, status, store.DataItemsOf(tx), "", tx.Now().Add(after)) {
			if c.Kind == alarm {
				scenario.SawAlarm(s.t, c.Kind)
				text += c.Text
			}
		}
		return nil
	})
	return text
}

func everyFiveMinutes() *spec.DataBackup {
	d := settings()
	d.Every = map[string]string{"claim/shop": "5m", "vm/lost": "24h", "volume": "24h"}
	return d
}

func TestFrequentRun(t *testing.T) {
	s := newSite(t)
	s.configure(everyFiveMinutes())
	s.await(ended)
	const claim = "start create=false; freeze kubernetes/pv; snapshot kubernetes/pv; thaw; save pv frozen; "
	const sweep = "sweep [claim/pv vm/1 volume/4 volume/5 vm/6] blind=false"
	s.savedAgo(6 * time.Minute)
	if got := s.pass(11 * time.Minute); got != claim+sweep {
		t.Errorf("after 11 minutes: %s", got)
	}
	if got, want := s.pass(50*time.Minute), claim+"save 1 frozen; "+sweep+"; save site stopped"; got != want {
		t.Errorf("after an hour:\ngot  %s\nwant %s", got, want)
	}
	const late = "data-backup-late"
	if got := s.alarmsAfter(20*time.Minute, late); got != "" {
		t.Errorf("after 20 minutes: %s", got)
	}
	if got := s.alarmsAfter(30*time.Minute, late); !strings.HasPrefix(got, "claim/shop/db has had no backup since") {
		t.Errorf("after 30 minutes: %s", got)
	}
	if got := s.alarmsAfter(3*time.Hour, late); !strings.HasPrefix(got, "2 items are late") {
		t.Errorf("after 3 hours: %s", got)
	}
}

// TestRereadItemIsSavedLessOften has a claim whose backups keep reading it in full.
func TestRereadItemIsSavedLessOften(t *testing.T) {
	s := newSite(t)
	s.configure(everyFiveMinutes())
	s.await(ended)
	s.savedAgo(6 * time.Minute)
	s.with(func() {
		s.backups[0].Reread = true
		s.backups = slices.Insert(s.backups, 0, s.backups[0])
	})
	if got := s.pass(11 * time.Minute); strings.Contains(got, "save") {
		t.Error(got)
	}
	if got := s.alarmsAfter(0, "data-backup-late"); !strings.Contains(got, "saved only every 6 hours: its last two") {
		t.Error(got)
	}
}

// TestShortIntervalGoesFirst saves no item twice within its interval, and the due ones by their intervals.
func TestShortIntervalGoesFirst(t *testing.T) {
	s := newSite(t)
	s.waits.overtaking = 0
	var saved []string
	s.onSave = func(_ context.Context, item *worker.Item) error {
		s.with(func() { saved = append(saved, item.ID) })
		return nil
	}
	s.configure(everyFiveMinutes())
	s.await(ended)
	s.with(func() {
		if want := []string{"site", "pv", "1", "5", "6"}; !slices.Equal(saved, want) {
			t.Errorf("the first run has saved %v, want %v", saved, want)
		}
	})
	q := &queue{status: &api.DataBackupStatus{Since: time.Now().Add(-time.Minute)}}
	for _, interval := range []time.Duration{spec.DailyInterval, time.Hour, spec.MinInterval} {
		q.entries = append(q.entries, &entry{interval: interval, tried: time.Now().Add(-2 * time.Minute)},
			&entry{interval: interval, tried: time.Now()})
	}
	if due := q.due(spec.DailyInterval); len(due) != 2 || due[0].interval != spec.MinInterval {
		t.Errorf("before a daily item, %v are due", due)
	}
	if due := q.due(spec.MinInterval); len(due) > 0 {
		t.Errorf("before an item with the same interval, %v are due", due)
	}
}

// TestRunsDoNotPileUp has runs of random lengths. None overlaps another, none is repeated within an interval, and the
// site never rests for more than one.
func TestRunsDoNotPileUp(t *testing.T) {
	random := rand.New(rand.NewPCG(scenario.Seed(t), 0))
	site := &spec.SiteConfig{Backup: &spec.BackupTarget{Data: everyFiveMinutes()}}
	site.Ceph = &spec.Ceph{}
	now := time.Date(2027, 1, 1, 0, 0, 7, 0, time.UTC)
	status := &api.DataBackupStatus{Created: true, Since: now, Run: &api.BackupJob{Started: now}}
	began := now
	for range 2000 {
		for !needsFrequentRun(site, status, now) {
			if now.Sub(began) > spec.MinInterval {
				t.Fatalf("no run is due at %s, after one at %s", now, began)
			}
			now = now.Add(tick)
		}
		if now.Sub(status.Since)/spec.MinInterval == began.Sub(status.Since)/spec.MinInterval {
			t.Fatalf("the runs at %s and %s are in one interval", began, now)
		}
		began = now
		status.Frequent = &api.BackupJob{Started: now}
		now = now.Add(time.Duration(random.ExpFloat64() * float64(3*time.Minute)))
	}
}

func TestRequestInterruptsFrequentRun(t *testing.T) {
	s := newSite(t)
	s.configure(everyFiveMinutes())
	s.await(ended)
	saving := make(chan struct{})
	s.with(func() {
		s.onSave = func(ctx context.Context, _ *worker.Item) error {
			s.with(func() { s.onSave = nil })
			close(saving)
			<-ctx.Done()
			return worker.ErrStopped
		}
	})
	s.update(func(tx *store.Tx) { s.addJob(tx, storedStatus(tx), alice, ActionFrequent, "") })
	<-saving
	if got := s.runAgain(); !strings.Contains(got, "prune") {
		t.Error(got)
	}
}

func TestLocksAreExtended(t *testing.T) {
	s := newSite(t)
	s.configure(settings())
	s.await(ended)
	extensions := 0
	failure := errors.New("cannot extend the locks: AccessDenied")
	s.with(func() {
		s.onCall = func(_ context.Context, r worker.Request) (err error) {
			if r.ExtendLocks {
				s.with(func() {
					extensions++
					err = failure
				})
			}
			return err
		}
	})
	locked := settings()
	locked.LockDays = 30
	s.configure(locked)
	got := s.await(func(tx *store.Tx, status *api.DataBackupStatus) bool {
		return status.Lock != nil && ended(tx, status)
	})
	if alarm := s.alarmsAfter(0, "data-backup-lock"); alarm != failure.Error() || !strings.Contains(got, "save pv") {
		t.Errorf("the alarm is %q, after %s", alarm, got)
	}
	s.with(func() { failure = nil })
	s.runAgain()
	s.runAgain()
	if alarm := s.alarmsAfter(0, "data-backup-lock"); alarm != "" || extensions != 2 {
		t.Errorf("the alarm is %q, after %d extensions", alarm, extensions)
	}
}

// TestLocksNeverFallBelowTheirPeriod has a daily run for each period, and then none.
func TestLocksNeverFallBelowTheirPeriod(t *testing.T) {
	for days := 7; days <= 365; days++ {
		d := &spec.DataBackup{LockDays: days}
		now := time.Date(2027, 1, 1, 2, 0, 0, 0, time.UTC)
		var lock *api.DataBackupLock
		for range 200 {
			if needsExtension(d, lock, now) {
				until := now.Add(d.Lock() + spec.LockMargin(d.Lock()))
				lock = &api.DataBackupLock{Days: days, Extended: now, Until: until}
			}
			now = now.Add(spec.DailyInterval)
			if lock.Until.Sub(now) < d.Lock() || lockProblem(d, lock, now) != "" {
				t.Fatalf("%d days: at %s, the locks are %+v", days, now, lock)
			}
		}
		if lockProblem(d, lock, lock.Until.Add(-d.Lock()/2)) == "" {
			t.Fatalf("%d days: no alarm half a period before the end", days)
		}
	}
}
