package repository

import (
	"slices"
	"testing"
	"time"

	"github.com/kopia/kopia/repo/maintenance"
	"github.com/kopia/kopia/snapshot"
)

func TestRetention(t *testing.T) {
	for name, c := range map[string]struct {
		keep       Retention
		days, want []int // after a Monday, the newest first
	}{
		"the last of a day":   {Retention{Daily: 2}, []int{9, 9, 8, 8, 7}, []int{9, 8}},
		"weeks and months":    {Retention{1, 2, 2, 0, 0}, []int{36, 35, 34, 30, 29, 28, -5}, []int{36, 34, 29}},
		"after an outage":     {Retention{Daily: 3}, []int{900, 2, 1, 0}, []int{900, 2, 1}},
		"a clock in the past": {Retention{Daily: 2}, []int{-9000, 2, 1}, []int{-9000, 2}},
		"a second run":        {Retention{3, 0, 0, 36 * time.Hour, 0}, []int{9, 9, 8, 8, 7, 7}, []int{9, 9, 8, 8, 7}},
		"nothing to keep":     {Retention{}, []int{1, 0}, []int{1}},
	} {
		var all []*Backup
		for _, item := range []string{"a", "b"} {
			for _, d := range c.days {
				all = append(all, &Backup{Item: item, Time: day.AddDate(0, 0, d)})
			}
		}
		var got []int
		expired := c.keep.expired(all, day)
		for _, b := range all {
			if !slices.Contains(expired, b) {
				got = append(got, int(b.Time.Sub(day)/(24*time.Hour)))
			}
		}
		if !slices.Equal(got, slices.Repeat(c.want, 2)) {
			t.Errorf("%s: kept %v, want %v of each item", name, got, c.want)
		}
	}
}

// TestHourlyRetention has a backup every five minutes for three days, of which those at 02:00 are the daily ones.
func TestHourlyRetention(t *testing.T) {
	var all []*Backup
	for age := time.Duration(0); age <= 72*time.Hour; age += 5 * time.Minute {
		all = append(all, &Backup{Item: "a", Time: day.Add(-age), Frequent: age%(24*time.Hour) != 0})
	}
	expired := Retention{Daily: 3, Recent: 36 * time.Hour, Hourly: 4 * time.Hour}.expired(all, day)
	var got []string
	for _, b := range all[12:] {
		if !slices.Contains(expired, b) {
			got = append(got, b.Time.Format("2 15:04"))
		}
	}
	want := []string{"2 00:55", "1 23:55", "1 22:55", "1 02:00", "28 02:00"}
	if !slices.Equal(got, want) || slices.Contains(expired, all[11]) {
		t.Errorf("kept %v before the last hour, want %v", got, want)
	}
	expired = Retention{Daily: 3, Hourly: 4 * time.Hour}.expired(all, day.AddDate(0, 0, 1))
	if len(all)-len(expired) != 3 {
		t.Errorf("a deleted item keeps %d backups, want its daily ones", len(all)-len(expired))
	}
}

func TestPruneFreesSpace(t *testing.T) {
	t.Parallel()
	s := inDirectory(t)
	s.fill(10 * testChunk)
	s.save(s.item(day.AddDate(10, 0, 0))) // the clock was wrong
	old := packs(s.config.Target.Directory)[0]
	s.fill(10 * testChunk)
	newest := s.save(s.item(day))
	check(t, s.Prune(t.Context(), Retention{}))
	if !slices.Contains(packs(s.config.Target.Directory), old) {
		t.Error("a pack was deleted while another backup may be using it")
	}
	s.safety = maintenance.SafetyNone
	for i := 0; slices.Contains(packs(s.config.Target.Directory), old); i++ { // kopia's times are whole seconds
		check(t, s.Prune(t.Context(), Retention{}))
		if i == 1000 {
			t.Fatal("the pack of the expired backup remains")
		}
	}
	s.compare(newest)
	if s.compareAll() != 1 {
		t.Error("the expired backup remains")
	}
}

func FuzzParseBackup(f *testing.F) {
	f.Add(`{"schema":1,"sequence":2,"chunkSize":4194304,"disks":[{"name":"root","size":1,"version":"a"}]}`)
	f.Fuzz(func(t *testing.T, text string) {
		b := parseBackup(&snapshot.Manifest{Description: text})
		if b != nil && (b.ChunkSize < 1 || b.ChunkSize > ChunkSize) {
			t.Errorf("accepted %+v", b)
		}
	})
}
