package command

import (
	"strconv"
	"time"

	"roost/appliance/api"
)

func dash(s string) string {
	if s == "" {
		return "-"
	}
	return s
}

// short abbreviates a digest for display.
func short(hex string) string { return hex[:min(12, len(hex))] }

func day(t time.Time) string {
	if t.IsZero() {
		return "-"
	}
	return t.Local().Format(time.DateOnly)
}

// ago formats a time relative to now.
func ago(t time.Time) string {
	if t.IsZero() {
		return "never"
	}
	return time.Since(t).Round(time.Second).String() + " ago"
}

// shortDuration formats a duration in a single unit, such as 3d.
func shortDuration(d time.Duration) string {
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

func releaseName(r *api.Release) string {
	if r == nil {
		return "an unknown release"
	}
	return r.Name + " " + string(r.Version)
}
