package api

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Filter selects items by search terms, such as host:worker-0 -kind:link-slow since:2d. All terms must match, and a
// leading minus negates one. A trailing * matches a prefix. A term without a key searches all texts.
type Filter struct {
	Since time.Time // earliest time; zero: no limit
	terms []filterTerm
}

type filterTerm struct {
	not        bool
	key, value string // lowercase
}

// Keys of the filter terms for alarms and events.
var (
	AlarmKeys = []string{"host", "kind", "severity", "by", "cause"}
	EntryKeys = []string{"host", "kind", "severity", "by", "change"}
)

// ParseFilter parses a filter whose terms may have the given keys, or since.
func ParseFilter(text string, now time.Time, keys []string) (f Filter, err error) {
	for _, field := range strings.Fields(strings.ToLower(text)) {
		value, not := strings.CutPrefix(field, "-")
		key, rest, keyed := strings.Cut(value, ":")
		switch {
		case value == "":
			continue
		case !keyed:
			f.terms = append(f.terms, filterTerm{not, "", value})
		case key == "since" && !not:
			f.Since, err = parseSince(rest, now)
			if err != nil {
				return Filter{}, err
			}
		case rest == "" || !slices.Contains(keys, key):
			problem := Invalid.Errorf("cannot filter by %q", field)
			problem.Hint = "use " + strings.Join(keys, ":, ") +
				": or since: with a value, such as since:2d, or a word to search for"
			return Filter{}, problem
		default:
			f.terms = append(f.terms, filterTerm{not, key, rest})
		}
	}
	return f, nil
}

// parseSince returns the time that 2d, 3h or 2026-12-20 denotes.
func parseSince(text string, now time.Time) (time.Time, error) {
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

// Empty reports whether the filter matches everything.
func (f Filter) Empty() bool { return len(f.terms) == 0 && f.Since.IsZero() }

// Matches reports whether the filter matches an object. The value function returns the object's value for a key, or
// all of its texts for the empty key.
func (f Filter) Matches(value func(key string) string) bool {
	for _, w := range f.terms {
		have := strings.ToLower(value(w.key))
		start, wildcard := strings.CutSuffix(w.value, "*")
		matched := have == w.value || wildcard && strings.HasPrefix(have, start)
		if w.key == "" {
			matched = strings.Contains(have, w.value)
		}
		if matched == w.not {
			return false
		}
	}
	return true
}

// MatchesAlarm reports whether the filter matches an alarm whose display fields are set.
func (f Filter) MatchesAlarm(a *Alarm) bool {
	return !a.Raised.Before(f.Since) && f.Matches(func(key string) string {
		switch key {
		case "by":
			if a.Acknowledged == nil {
				return ""
			}
			return actorName(a.Acknowledged.By)
		case "cause":
			return a.Cause
		}
		return a.Condition.value(key, a.Name, a.Title)
	})
}

// MatchesEntry reports whether the filter matches an event whose display fields are set.
func (f Filter) MatchesEntry(e *Entry) bool {
	return !e.Time.Before(f.Since) && f.Matches(func(key string) string {
		switch key {
		case "by":
			return actorName(e.By)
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

// actorName returns the name in an actor: anna for operator/anna.
func actorName(actor string) string { return actor[strings.LastIndex(actor, "/")+1:] }
