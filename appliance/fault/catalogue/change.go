package catalogue

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"reflect"
	"slices"
	"strings"
	"time"

	"roost/appliance/spec"
	"roost/images/spelling"
)

// Of returns the kind with an id as a site or a host judges it. A change that this catalogue does not take is left out:
// it was written with that of another release.
func Of(alarms spec.Alarms, id string) (Kind, bool) {
	kind, known := Get(id)
	change, changed := alarms[id]
	if !known || !changed {
		return kind, known
	}
	if other, err := kind.With(change); err == nil {
		return other, true
	}
	return kind, true
}

// Check returns the first thing that is wrong with the alarms of a configuration. What stood there before may stay,
// although this catalogue would refuse it.
func Check(alarms, before spec.Alarms) error {
	for _, id := range slices.Sorted(maps.Keys(alarms)) {
		if old, known := before[id]; known && reflect.DeepEqual(old, alarms[id]) {
			continue
		}
		kind, known := Get(id)
		if !known {
			return Unknown(id)
		}
		if _, err := kind.With(alarms[id]); err != nil {
			return fmt.Errorf("cannot change alarm %s (alarms): %w", id, err)
		}
	}
	return nil
}

// Unknown returns the error for an id that no kind has.
func Unknown(id string) error {
	var ids []string
	for _, k := range embedded() {
		ids = append(ids, k.ID)
	}
	if near := spelling.Nearest(id, ids); near != "" {
		return fmt.Errorf("there is no alarm %q; did you mean %s?", id, near)
	}
	return fmt.Errorf("there is no alarm %q; roost alarm kinds lists all", id)
}

// Longest delays that a change may ask for: an alarm that comes later is none.
const (
	longestAfter = 24 * time.Hour
	longestQuiet = 7 * 24 * time.Hour
	longestOff   = 500 // bytes of the reason
)

// With returns the kind as a change makes it.
func (k Kind) With(change spec.AlarmKind) (Kind, error) {
	next := k
	err := cmp.Or(next.off(change.Off), next.limits(change.Limit, change.Worse), next.raise(change.Severity))
	if err == nil {
		next.After, err = delay("after", change.After, next.After, 0, longestAfter)
	}
	if err == nil {
		next.Quiet, err = delay("quiet", change.Quiet, next.Quiet, time.Second, longestQuiet)
	}
	if err != nil {
		return k, err
	}
	if problems := next.checkLevels(); len(problems) > 0 {
		return k, errors.New(strings.Join(problems, "; "))
	}
	return next, nil
}

func (k *Kind) off(reason string) error {
	switch {
	case reason == "":
		return nil
	case k.Always():
		return errors.New("it cannot be switched off (off), because it can be critical or is about security; " +
			"roost alarm shelve hides one alarm for a while")
	case len(reason) > longestOff || strings.TrimSpace(reason) == "" ||
		strings.ContainsFunc(reason, func(r rune) bool { return r < ' ' }):
		return fmt.Errorf("off is the reason why it is switched off: want one line of up to %d bytes", longestOff)
	}
	k.Off = reason
	return nil
}

func (k *Kind) limits(first, worse *float64) error {
	if first == nil && worse == nil {
		return nil
	}
	if k.Limit == nil {
		return errors.New("nothing is measured for it, so it has no limit; set after, quiet or severity")
	}
	limit := *k.Limit
	for _, given := range []*float64{first, worse} {
		if given != nil && !limit.possible(*given) {
			return fmt.Errorf("%g is no limit for it: want %s", *given, limit.accepted())
		}
	}
	if first != nil {
		limit.Value = *first
	}
	if worse != nil {
		if k.Worse == nil || k.Worse.Limit == 0 {
			return errors.New("it does not become worse by a measured value; leave out worse")
		}
		higher := *k.Worse
		higher.Limit, k.Worse = *worse, &higher
	}
	if w := k.Worse; w != nil && w.Limit != 0 && (w.Limit == limit.Value || w.Limit < limit.Value != limit.Below) {
		return fmt.Errorf("it is %s from %g on, which is not beyond its first limit, %g; set both limit and worse",
			w.Severity, w.Limit, limit.Value)
	}
	limit.Margin = min(limit.Margin, limit.room()/2)
	k.Limit = &limit
	return nil
}

func (l *Limit) isShare() bool { return strings.HasPrefix(l.Unit, "%") }

func (l *Limit) possible(value float64) bool {
	return value > 0 && !math.IsInf(value, 0) && (!l.isShare() || value < 100 || value == 100 && !l.Below)
}

func (l *Limit) accepted() string {
	if l.isShare() {
		return "more than 0 and up to 100 " + l.Unit
	}
	return "more than 0 " + l.Unit
}

// room is how far the value can return over the limit.
func (l *Limit) room() float64 {
	switch {
	case !l.Below:
		return l.Value
	case l.isShare():
		return 100 - l.Value
	}
	return math.Inf(1)
}

func (k *Kind) raise(severity string) error {
	s := Severity(severity)
	switch {
	case s == "":
		return nil
	case !slices.Contains(severities, s):
		return fmt.Errorf("severity is %q: want warning, minor, major or critical", severity)
	case k.Severity == "":
		return errors.New("whoever raises it decides about its severity; leave out severity")
	}
	k.Severity = s
	if k.Worse != nil && s.AtLeast(k.Worse.Severity) {
		k.Worse = nil
	}
	return nil
}

func delay(field, text string, now Duration, least, most time.Duration) (Duration, error) {
	if text == "" {
		return now, nil
	}
	d, err := time.ParseDuration(text)
	if err != nil || d < least || d > most {
		return now, fmt.Errorf("%s is %q: want a duration from %s to %s, for example 5m",
			field, text, Duration(least), Duration(most))
	}
	return Duration(d), nil
}
