package spec

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"
	_ "time/tzdata" // a release may have no time zones
)

// Updates controls how releases are rolled out.
type Updates struct {
	// Window is the time in which hosts may be updated. Without it, an update starts at once. A section with only
	// rate keeps the stored window; {} removes it.
	Window *Window `json:"window,omitempty"`
	// Rate is the bandwidth at which each host downloads a release, in kbit, Mbit or Gbit per second. The default is
	// no limit.
	Rate Rate `json:"rate,omitempty" example:"2Mbit"`
}

// Onto returns the section that a site stores when it has have and receives u. Either may be nil.
func (u *Updates) Onto(have *Updates) *Updates {
	if u == nil {
		return have
	}
	out := *u
	switch {
	case u.Window == nil && u.Rate != "" && have != nil:
		out.Window = have.Window
	case u.Window != nil && reflect.ValueOf(*u.Window).IsZero():
		out.Window = nil
	}
	if out == (Updates{}) {
		return nil
	}
	return out.Normalized()
}

// Normalized returns the section with its days as every release reads them: sat for Sat or Saturday. It may be nil.
func (u *Updates) Normalized() *Updates {
	if u == nil || u.Window == nil {
		return u
	}
	out := *u
	out.Window = new(*u.Window)
	out.Window.Days = shortDays(u.Window.Days)
	out.Window.Additional = slices.Clone(u.Window.Additional)
	for i, p := range out.Window.Additional {
		out.Window.Additional[i].Days = shortDays(p.Days)
	}
	return &out
}

func shortDays(days []string) []string {
	out := slices.Clone(days)
	for i, text := range days {
		if day, ok := parseDay(text); ok {
			out[i] = strings.ToLower(day.String()[:3])
		}
	}
	return out
}

func parseDay(text string) (time.Weekday, bool) {
	for day := range time.Weekday(7) {
		if strings.EqualFold(text, day.String()) || strings.EqualFold(text, day.String()[:3]) {
			return day, true
		}
	}
	return 0, false
}

// Replacing returns the section to send to a site that has have, so that it stores exactly u. Either may be nil.
func (u *Updates) Replacing(have *Updates) *Updates {
	switch {
	case have == nil:
	case u == nil:
		return &Updates{}
	case u.Window == nil && u.Rate != "" && have.Window != nil:
		return &Updates{Window: &Window{}, Rate: u.Rate}
	}
	return u
}

// Window is a maintenance window that recurs each week. A host starts its update only if its expected duration fits.
type Window struct {
	// Days are the days on which the window opens: mon, tue, wed, thu, fri, sat or sun. The default is every day.
	Days []string `json:"days,omitempty" example:"[sat, sun]"`
	// From is the time at which the window opens, as HH:MM.
	From string `json:"from" example:"22:00"`
	// To is the time at which it closes, as HH:MM. Unless it is later than from, it is on the next day.
	To string `json:"to" example:"04:00"`
	// TimeZone is the name of a zone in the IANA database. The default is the site's timeZone, or else UTC.
	TimeZone string `json:"timeZone,omitempty" example:"Europe/Berlin"`
	// Additional lists further times at which the window is open, in the same zone.
	Additional []Period `json:"additional,omitempty"`
}

// Period is a further time of a [Window].
type Period struct {
	// Days are the days on which it begins. The default is every day.
	Days []string `json:"days,omitempty" example:"[wed]"`
	// From is the time at which it begins, as HH:MM.
	From string `json:"from" example:"12:00"`
	// To is the time at which it ends, as HH:MM. Unless it is later than from, it is on the next day.
	To string `json:"to" example:"14:00"`
}

// Schedule is a parsed [Window]. It opens and closes when the clocks of its zone first reach or skip these times, so a
// change of summer time shortens or extends it, and never splits it.
type Schedule struct {
	periods []period // sorted by from
	zone    *time.Location
}

type period struct {
	days     [7]bool       // days by time.Weekday
	from, to time.Duration // times by the clock, since the midnight before it opens
}

func (p Period) parse() (out period, err error) {
	from, errFrom := time.Parse("15:04", p.From)
	to, errTo := time.Parse("15:04", p.To)
	if errFrom != nil || errTo != nil {
		return out, fmt.Errorf("cannot use %q to %q (updates.window): want from and to as HH:MM between 00:00 and "+
			"23:59; midnight is 00:00", p.From, p.To)
	}
	out.from = time.Duration(from.Hour()*60+from.Minute()) * time.Minute
	out.to = out.from + to.Sub(from)
	if out.to <= out.from {
		out.to += 24 * time.Hour
	}
	for day := range out.days {
		out.days[day] = len(p.Days) == 0
	}
	for _, text := range p.Days {
		day, ok := parseDay(text)
		if !ok {
			return out, fmt.Errorf("cannot use day %q (updates.window): want one of sun, mon, tue, wed, thu, fri, sat", text)
		}
		out.days[day] = true
	}
	return out, nil
}

// UpdateSchedule returns the update window of the site, or nil if it has none.
func (s *SiteConfig) UpdateSchedule() (*Schedule, error) {
	if s.Updates == nil || s.Updates.Window == nil {
		return nil, nil
	}
	w := s.Updates.Window
	out := &Schedule{}
	for _, p := range append([]Period{{w.Days, w.From, w.To}}, w.Additional...) {
		parsed, err := p.parse()
		if err != nil {
			return nil, err
		}
		out.periods = append(out.periods, parsed)
	}
	slices.SortFunc(out.periods, func(a, b period) int { return cmp.Compare(a.from, b.from) })
	var err error
	out.zone, err = loadZone(s.WindowZone(), "updates.window")
	if err != nil {
		return nil, err
	}
	return out, nil
}

func loadZone(name, field string) (*time.Location, error) {
	zone, err := time.LoadLocation(name)
	if err != nil || name == "Local" {
		return nil, fmt.Errorf("cannot use time zone %q (%s): want a name such as Europe/Berlin", name, field)
	}
	return zone, nil
}

// CheckTimeZone refuses a timeZone that the IANA database does not have. It is for new values, and is not part of the
// validation, which stored configurations must pass.
func (s *System) CheckTimeZone() error {
	_, err := loadZone(s.TimeZone, "timeZone")
	return err
}

// WindowZone returns the name of the update window's time zone, or "" if the site has no window.
func (s *SiteConfig) WindowZone() string {
	if s.Updates == nil || s.Updates.Window == nil {
		return ""
	}
	return cmp.Or(s.Updates.Window.TimeZone, s.TimeZone, "UTC")
}

// Next returns the earliest time, not before now, at which work of the given duration can start and end before the
// window closes. The result is in the window's zone. ok is false if no window of the next three weeks is long enough.
// Windows that adjoin or overlap count as one.
func (s *Schedule) Next(now time.Time, need time.Duration) (start time.Time, ok bool) {
	year, month, today := now.In(s.zone).Date()
	var closes time.Time
	for i := -1; i <= 21; i++ {
		day := time.Date(year, month, today+i, 0, 0, 0, 0, time.UTC)
		for _, p := range s.periods {
			if !p.days[day.Weekday()] {
				continue
			}
			if opens := s.instant(day.Add(p.from)); opens.After(closes) {
				start = opens
			}
			if start.Before(now) {
				start = now
			}
			if end := s.instant(day.Add(p.to)); end.After(closes) {
				closes = end
			}
			if start.Add(need).Before(closes) {
				return start.In(s.zone), true
			}
		}
	}
	return time.Time{}, false
}

// instant returns when the zone's clocks first reach or skip a reading, which is given as a time in UTC. [time.Date]
// leaves that open for a repeated or skipped hour.
func (s *Schedule) instant(reading time.Time) time.Time {
	offset := func(t time.Time) time.Duration {
		_, seconds := t.In(s.zone).Zone()
		return time.Duration(seconds) * time.Second
	}
	before := offset(reading.Add(-24 * time.Hour))
	after := offset(reading.Add(24 * time.Hour))
	for _, o := range []time.Duration{before, after} {
		if t := reading.Add(-o); offset(t) == o {
			return t
		}
	}
	change, _ := reading.Add(-before).In(s.zone).ZoneBounds()
	return change
}
