package api

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Filter chooses from a list by words, as people type them: host:worker-0 -kind:link-slow since:2d. Each word must
// hold, and one after a minus must not. A value that ends with * holds for what begins so. A word without a key is
// looked for in all texts.
type Filter struct {
	Since time.Time // only what is not older; zero: all
	words []filterWord
}

type filterWord struct {
	not        bool
	key, value string // in small letters
}

// Keys of the words that choose alarms and events.
var (
	AlarmKeys = []string{"host", "kind", "severity", "by", "cause"}
	EntryKeys = []string{"host", "kind", "severity", "by", "change"}
)

// ParseFilter reads the words of a filter, which may have these keys, and since.
func ParseFilter(text string, now time.Time, keys []string) (f Filter, err error) {
	for _, field := range strings.Fields(strings.ToLower(text)) {
		value, not := strings.CutPrefix(field, "-")
		key, rest, keyed := strings.Cut(value, ":")
		switch {
		case value == "":
			continue
		case !keyed:
			f.words = append(f.words, filterWord{not, "", value})
		case key == "since" && !not:
			if f.Since, err = moment(rest, now); err != nil {
				return Filter{}, err
			}
		case rest == "" || !slices.Contains(keys, key):
			problem := Invalid.Errorf("cannot filter by %q", field)
			problem.Hint = "use " + strings.Join(keys, ":, ") +
				": or since: with a value, such as since:2d, or a word that is to be found"
			return Filter{}, problem
		default:
			f.words = append(f.words, filterWord{not, key, rest})
		}
	}
	return f, nil
}

// moment returns the time that 2d, 3h or 2026-12-20 means.
func moment(text string, now time.Time) (time.Time, error) {
	if day, err := time.ParseInLocation(time.DateOnly, text, now.Location()); err == nil {
		return day, nil
	}
	units := map[string]time.Duration{"m": time.Minute, "h": time.Hour, "d": 24 * time.Hour, "w": 7 * 24 * time.Hour}
	if text != "" {
		n, err := strconv.Atoi(text[:len(text)-1])
		if unit := units[text[len(text)-1:]]; err == nil && unit > 0 && n > 0 && n < 10_000 {
			return now.Add(-time.Duration(n) * unit), nil
		}
	}
	problem := Invalid.Errorf("cannot filter by since:%s", text)
	problem.Hint = "use a time such as since:30m, since:3h, since:2d or since:2026-12-20"
	return time.Time{}, problem
}

// Empty reports whether the filter chooses everything.
func (f Filter) Empty() bool { return len(f.words) == 0 && f.Since.IsZero() }

// Matches reports whether the filter chooses an object, of which value returns what a key means, and for an empty key
// all texts.
func (f Filter) Matches(value func(key string) string) bool {
	for _, w := range f.words {
		have := strings.ToLower(value(w.key))
		start, open := strings.CutSuffix(w.value, "*")
		holds := have == w.value || open && strings.HasPrefix(have, start)
		if w.key == "" {
			holds = strings.Contains(have, w.value)
		}
		if holds == w.not {
			return false
		}
	}
	return true
}

// MatchesAlarm reports whether the filter chooses an alarm as people read it.
func (f Filter) MatchesAlarm(a *Alarm) bool {
	return !a.Raised.Before(f.Since) && f.Matches(func(key string) string {
		switch key {
		case "by":
			if a.Acknowledged == nil {
				return ""
			}
			return who(a.Acknowledged.By)
		case "cause":
			return a.Cause
		}
		return a.Condition.value(key, a.Name, a.Title)
	})
}

// MatchesEntry reports whether the filter chooses a line of the event log as people read it.
func (f Filter) MatchesEntry(e *Entry) bool {
	return !e.Time.Before(f.Since) && f.Matches(func(key string) string {
		switch key {
		case "by":
			return who(e.By)
		case "change":
			return e.Change
		case "":
			return e.Change + " " + e.Note + " " + e.By + " " + e.Condition.value(key, e.Name, e.Title)
		}
		return e.Condition.value(key, e.Name, e.Title)
	})
}

func (c *Condition) value(key, name, title string) string {
	switch key {
	case "host":
		host, _, _ := strings.Cut(name, "/")
		return host
	case "kind":
		return c.Kind
	case "severity":
		return string(c.Severity)
	}
	return cmp.Or(title, c.Kind) + " " + name + " " + c.Text
}

// who returns the name in operator/anna.
func who(actor string) string { return actor[strings.LastIndex(actor, "/")+1:] }
