package spec

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"
)

func siteWith(w Window) *SiteConfig { return &SiteConfig{Updates: &Updates{Window: &w}} }

func TestWindow(t *testing.T) {
	night := Window{From: "22:00", To: "04:00"}
	weekend := Window{Days: []string{"sat", "sun"}, From: "0:00", To: "0:00"}
	early := Window{From: "02:30", To: "03:30"}
	tokyo := Window{From: "22:00", To: "04:00", TimeZone: "Asia/Tokyo"}
	for name, c := range map[string]struct {
		window          Window
		now, need, want string // in Berlin
	}{
		"before it opens":       {night, "2027-01-04 12:00 +01", "1h", "2027-01-04 22:00 +01"},
		"after midnight":        {night, "2027-01-05 02:30 +01", "1h", "2027-01-05 02:30 +01"},
		"too late":              {night, "2027-01-05 03:30 +01", "1h", "2027-01-05 22:00 +01"},
		"too long":              {night, "2027-01-04 12:00 +01", "6h", "never"},
		"a short night":         {night, "2027-03-27 12:00 +01", "5h30m", "2027-03-28 22:00 +02"},
		"a long night":          {night, "2027-10-30 12:00 +02", "6h30m", "2027-10-30 22:00 +02"},
		"its start is skipped":  {early, "2027-03-28 00:00 +01", "10m", "2027-03-28 03:00 +02"},
		"its start is repeated": {early, "2027-10-31 00:00 +02", "10m", "2027-10-31 02:30 +02"},
		"adjoining days":        {weekend, "2027-01-04 12:00 +01", "30h", "2027-01-09 00:00 +01"},
		"a zone of its own":     {tokyo, "2027-01-04 12:00 +01", "1h", "2027-01-04 22:00 +09"},
	} {
		const format = "2006-01-02 15:04 -07"
		site := siteWith(c.window)
		site.TimeZone = "Europe/Berlin"
		s, err := site.UpdateSchedule()
		if err != nil {
			t.Fatal(err)
		}
		now, _ := time.Parse(format, c.now)
		need, _ := time.ParseDuration(c.need)
		got := "never"
		if start, ok := s.Next(now, need); ok {
			got = start.Format(format)
		}
		if got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}

func TestInvalidWindow(t *testing.T) {
	for want, w := range map[string]Window{
		"23:59; midnight is 00:00": {From: "22:00", To: "24:00"},
		"as HH:MM":                 {From: "22", To: "04:00"},
		`"" to ""`:                 {},
		`day "Montag"`:             {From: "1:00", To: "2:00", Days: []string{"Montag"}},
		`zone "Europe/Berlim"`:     {From: "1:00", To: "2:00", TimeZone: "Europe/Berlim"},
		`zone "Local"`:             {From: "1:00", To: "2:00", TimeZone: "Local"},
	} {
		if got := siteWith(w).Problems(); len(got) != 1 || !strings.Contains(got[0], want) {
			t.Errorf("%+v has the problems %q, want %s", w, got, want)
		}
	}
}

// TestWindowAgainstClock compares random windows near changes of the clocks with a model that reads the clock every
// quarter of an hour. Lord Howe changes by half an hour, Santiago and Havana at midnight.
func TestWindowAgainstClock(t *testing.T) {
	const tick = 15 * time.Minute
	zones := []string{"Europe/Berlin", "America/New_York", "Australia/Lord_Howe", "America/Santiago", "America/Havana"}
	for seed := range uint64(400) {
		random := rand.New(rand.NewPCG(seed, 36))
		clock := func() time.Duration { return time.Duration(random.IntN([]int{16, 96}[random.IntN(2)])) * tick }
		text := func(d time.Duration) string { return fmt.Sprintf("%02d:%02d", d/time.Hour, d/time.Minute%60) }
		from := clock()
		to := clock()
		w := Window{From: text(from), To: text(to), TimeZone: zones[random.IntN(len(zones))]}
		for range random.IntN(5) {
			w.Days = append(w.Days, strings.ToLower(time.Weekday(random.IntN(7)).String()[:3]))
		}
		if to <= from {
			to += 24 * time.Hour
		}
		s, err := siteWith(w).UpdateSchedule()
		if err != nil {
			t.Fatal(err)
		}
		change, _ := time.Date(2027+random.IntN(3), time.Month(5+random.IntN(8)), 1, 0, 0, 0, 0, s.zone).ZoneBounds()
		now := change.Add(time.Duration(random.IntN(200)-150) * tick)
		need := random.IntN(24)

		var latest time.Time // highest reading of the clock so far
		var want time.Time
		open := 0 // ticks
		for at := now.Add(-3 * time.Hour); want.IsZero() && at.Sub(now) < 16*24*time.Hour; at = at.Add(tick) {
			_, offset := at.In(s.zone).Zone()
			if reading := at.UTC().Add(time.Duration(offset) * time.Second); reading.After(latest) {
				latest = reading
			}
			today := latest.Truncate(24 * time.Hour)
			open++
			if at.Before(now) || !slices.ContainsFunc([]time.Time{today, today.AddDate(0, 0, -1)},
				func(day time.Time) bool {
					listed := w.Days == nil || slices.Contains(w.Days, strings.ToLower(day.Format("Mon")))
					return listed && latest.Sub(day) >= from && latest.Sub(day) < to
				}) {
				open = 0
			}
			if open > need {
				want = at.Add(-time.Duration(need) * tick)
			}
		}
		if got, _ := s.Next(now, time.Duration(need)*tick); !got.Equal(want) {
			t.Fatalf("seed %d: %+v at %s, for %d ticks: got %s, want %s", seed, w, now, need, got, want)
		}
	}
}

func FuzzWindow(f *testing.F) {
	f.Add("sat", "22:00", "04:00", "Europe/Berlin", int64(1806195600))
	f.Fuzz(func(t *testing.T, day, from, to, zone string, seconds int64) {
		s, err := siteWith(Window{Days: []string{day}, From: from, To: to, TimeZone: zone}).UpdateSchedule()
		if err != nil {
			return
		}
		now := time.Unix(seconds%(1<<33), 0)
		if start, ok := s.Next(now, 0); !ok || start.Before(now) {
			t.Errorf("at %s, the next start is %s, %t", now, start, ok)
		}
	})
}

func TestAdditionalWindows(t *testing.T) {
	site := siteWith(Window{Days: []string{"Sat"}, From: "22:00", To: "04:00", Additional: []Period{
		{Days: []string{"Wednesday"}, From: "12:00", To: "14:00"}, {Days: []string{"sun"}, From: "01:00", To: "02:00"},
		{Days: []string{"sun"}, From: "03:00", To: "08:00"},
	}})
	s, err := site.UpdateSchedule()
	if err != nil {
		t.Fatal(err)
	}
	monday := time.Date(2027, 1, 4, 0, 0, 0, 0, time.UTC)
	for hours, want := range map[time.Duration]string{1: "Wed 12:00", 3: "Sat 22:00", 9: "Sat 22:00", 10: ""} {
		if at, ok := s.Next(monday, hours*time.Hour); ok != (want != "") || ok && at.Format("Mon 15:04") != want {
			t.Errorf("%d hours begin at %v, %v; want %q", hours, at, ok, want)
		}
	}
	if w := site.Updates.Onto(nil).Window; w.Days[0] != "sat" || w.Additional[0].Days[0] != "wed" {
		t.Errorf("the site stores %+v", w)
	}
}
