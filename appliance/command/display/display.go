// Package display formats the values that both the verbs and their workflows print.
package display

import (
	"fmt"
	"strings"
	"time"

	"roost/appliance/api"
)

// SomeNames lists the first few names, and counts the others.
func SomeNames(names []string) string {
	if len(names) <= 4 {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:3], ", "), len(names)-3)
}

// Release returns the name and the version of a release, which may be nil.
func Release(r *api.Release) string {
	if r == nil {
		return "an unknown release"
	}
	return r.Name + " " + string(r.Version)
}

// Warning marks a sentence as a warning.
func Warning(text string) string { return "Warning: " + text }

// Lines returns one line for each item.
func Lines[T any](items []T, line func(T) string) (lines []string) {
	for _, item := range items {
		lines = append(lines, line(item))
	}
	return lines
}

// DateAndAge formats a time in the local zone, with its distance from now.
func DateAndAge(t time.Time) string {
	age := strings.TrimSuffix(max(time.Since(t), time.Minute).Round(time.Minute).String(), "0s") + " ago"
	if days := int(time.Since(t).Hours() / 24); days > 1 {
		age = fmt.Sprint(days, " days ago")
	} else if time.Until(t) > 15*time.Minute {
		age = "in the future"
	}
	return t.Local().Format("2006-01-02 15:04") + " (" + age + ")"
}
