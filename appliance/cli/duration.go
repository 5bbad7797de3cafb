package cli

import (
	"errors"
	"strconv"
	"strings"
	"time"
)

// ParseDuration parses a duration that may begin with days: 2d, 1d12h.
func ParseDuration(text string) (time.Duration, error) {
	rest := text
	var total time.Duration
	if days, after, found := strings.Cut(text, "d"); found {
		n, err := strconv.ParseUint(days, 10, 16)
		if err != nil {
			return 0, err
		}
		total = time.Duration(n) * 24 * time.Hour
		rest = after
		if rest == "" {
			return total, nil
		}
	}
	more, err := time.ParseDuration(rest)
	return total + more, err
}

// ShortDuration formats a duration in a single unit, such as 3d.
func ShortDuration(d time.Duration) string {
	for _, unit := range []struct {
		name string
		size time.Duration
	}{{"d", 24 * time.Hour}, {"h", time.Hour}, {"m", time.Minute}} {
		if d >= 2*unit.size {
			return strconv.Itoa(int(d/unit.size)) + unit.name
		}
	}
	return strconv.Itoa(max(0, int(d/time.Second))) + "s"
}

// Duration is a duration flag that also accepts days.
type Duration time.Duration

func (s *Duration) Type() string { return "duration" }

func (s *Duration) String() string { return time.Duration(*s).String() }

func (s *Duration) Set(text string) error {
	total, err := ParseDuration(text)
	if err != nil {
		return errors.New("want a duration, such as 2d or 1h30m")
	}
	*s = Duration(total)
	return nil
}

// ParseSince parses the value of --since. An empty value returns the zero time.
func ParseSince(text string, now time.Time) (time.Time, error) {
	return ParseTime("--since", text, now)
}

// ParseTime is [ParseSince] for any flag.
func ParseTime(flag, text string, now time.Time) (time.Time, error) {
	if text == "" {
		return time.Time{}, nil
	}
	if ago, err := ParseDuration(strings.TrimPrefix(text, "-")); err == nil {
		return now.Add(-ago), nil
	}
	if t, err := time.Parse("2006-01-02 15:04 UTC", text); err == nil { // as in alarms
		return t, nil
	}
	for _, layout := range []string{time.RFC3339, time.DateTime, "2006-01-02 15:04", time.DateOnly} {
		if t, err := time.ParseInLocation(layout, text, now.Location()); err == nil {
			return t, nil
		}
	}
	for _, layout := range []string{time.TimeOnly, "15:04"} { // a time of the current day
		today := now.Format(time.DateOnly) + " " + text
		if t, err := time.ParseInLocation(time.DateOnly+" "+layout, today, now.Location()); err == nil {
			return t, nil
		}
	}
	return time.Time{}, errors.New("cannot use " + flag + " " + strconv.Quote(text) +
		": want a duration, such as 2d or 1h30m, or a date and time, such as 2026-12-20 10:00")
}
