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

// Of returns a kind with the overrides of a site or host applied. An invalid override is ignored, because it was
// written for another release's catalogue.
func Of(alarms spec.Alarms, id string) (Kind, bool) {
	kind, known := Get(id)
	override, changed := alarms[id]
	if !known || !changed {
		return kind, known
	}
	if other, err := kind.With(override); err == nil {
		return other, true
	}
	return kind, true
}

// Check returns the first error in a configuration's alarm overrides. Overrides that are unchanged from before are
// accepted even if this catalogue would reject them.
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

// Unknown returns the error for an unknown kind, with a spelling suggestion.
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

// Limits of overrides. A longer delay would make an alarm useless.
const (
	maxAfter     = 24 * time.Hour
	maxQuiet     = 7 * 24 * time.Hour
	maxOffReason = 500 // bytes of the reason
)

// With returns the kind with an override applied.
func (k Kind) With(override spec.AlarmKind) (Kind, error) {
	next := k
	err := cmp.Or(
		next.disable(override.Off), next.setLimits(override.Limit, override.Worse), next.setSeverity(override.Severity),
	)
	if err == nil {
		next.After, err = delay("after", override.After, next.After, 0, maxAfter)
	}
	if err == nil {
		next.Quiet, err = delay("quiet", override.Quiet, next.Quiet, time.Second, maxQuiet)
	}
	if err != nil {
		return k, err
	}
	if problems := next.checkLevels(); len(problems) > 0 {
		return k, errors.New(strings.Join(problems, "; "))
	}
	return next, nil
}

func (k *Kind) disable(reason string) error {
	switch {
	case reason == "":
		return nil
	case k.Mandatory():
		return errors.New("it cannot be switched off (off), because it can be critical or is about security; " +
			"roost alarm shelve hides one alarm for a while")
	case len(reason) > maxOffReason || strings.TrimSpace(reason) == "" ||
		strings.ContainsFunc(reason, func(r rune) bool { return r < ' ' }):
		return fmt.Errorf("off gives the reason for switching it off: want one line of up to %d bytes", maxOffReason)
	}
	k.Off = reason
	return nil
}

func (k *Kind) setLimits(first, worse *float64) error {
	if first == nil && worse == nil {
		return nil
	}
	if k.Limit == nil {
		return errors.New("it measures no value, so it has no limit; set after, quiet or severity")
	}
	limit := *k.Limit
	for _, given := range []*float64{first, worse} {
		if given != nil && !limit.possible(*given) {
			return fmt.Errorf("%g is not a valid limit: want %s", *given, limit.accepted())
		}
	}
	if first != nil {
		limit.Value = *first
	}
	if worse != nil {
		if k.Worse == nil || k.Worse.Limit == 0 {
			return errors.New("it has no second threshold; remove worse")
		}
		higher := *k.Worse
		k.Worse = &higher
		higher.Limit = *worse
	}
	if w := k.Worse; w != nil && w.Limit != 0 && (w.Limit == limit.Value || w.Limit < limit.Value != limit.Below) {
		return fmt.Errorf("it becomes %s at %g, which is not beyond its first limit, %g; set both limit and worse",
			w.Severity, w.Limit, limit.Value)
	}
	limit.Margin = min(limit.Margin, limit.headroom()/2)
	k.Limit = &limit
	return nil
}

func (l *Limit) isPercentage() bool { return strings.HasPrefix(l.Unit, "%") }

func (l *Limit) possible(value float64) bool {
	return value > 0 && !math.IsInf(value, 0) && (!l.isPercentage() || value < 100 || value == 100 && !l.Below)
}

func (l *Limit) accepted() string {
	if l.isPercentage() {
		return "more than 0 and up to 100 " + l.Unit
	}
	return "more than 0 " + l.Unit
}

// headroom returns how far the value can move back from the threshold.
func (l *Limit) headroom() float64 {
	switch {
	case !l.Below:
		return l.Value
	case l.isPercentage():
		return 100 - l.Value
	}
	return math.Inf(1)
}

func (k *Kind) setSeverity(severity string) error {
	s := Severity(severity)
	switch {
	case s == "":
		return nil
	case !slices.Contains(severities, s):
		return fmt.Errorf("severity is %q: want warning, minor, major or critical", severity)
	case k.Severity == "":
		return errors.New("its source sets the severity; remove severity")
	}
	k.Severity = s
	if k.Worse != nil && s.AtLeast(k.Worse.Severity) {
		k.Worse = nil
	}
	return nil
}

func delay(field, text string, current Duration, minimum, maximum time.Duration) (Duration, error) {
	if text == "" {
		return current, nil
	}
	d, err := time.ParseDuration(text)
	if err != nil || d < minimum || d > maximum {
		return current, fmt.Errorf("%s is %q: want a duration from %s to %s, for example 5m",
			field, text, Duration(minimum), Duration(maximum))
	}
	return Duration(d), nil
}
