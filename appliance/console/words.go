package console

import (
	"fmt"
	"html/template"
	"strings"
	"time"
)

// words are the functions of templates.
func words(build string, now func() time.Time) template.FuncMap {
	return template.FuncMap{
		"icon": func(name string) template.HTML {
			const form = `<svg class="icon %s" aria-hidden="true"><use href="/static/%s/icons.svg#%[1]s"/></svg>`
			return template.HTML(
				fmt.Sprintf(form, template.HTMLEscapeString(name), build),
			) // names stand in templates and in sign
		},
		"file":   func(name string) string { return "/static/" + build + "/" + name },
		"ago":    func(t time.Time) template.HTML { return clock(t, now(), "%s ago", "ago") },
		"since":  func(t time.Time) template.HTML { return clock(t, now(), "for %s", "for") },
		"at":     func(t time.Time) string { return moment(t, now()) },
		"bytes":  func(n int64) string { return size(n, 1024, []string{"B", "KiB", "MiB", "GiB", "TiB", "PiB"}) },
		"disk":   func(n int64) string { return size(n, 1000, []string{"B", "kB", "MB", "GB", "TB", "PB"}) },
		"called": called, "serviceOf": serviceOf, "person": person, "step": step,
		"first": func(n int, alarms []alarmView) []alarmView { return alarms[:min(n, len(alarms))] },
		"list":  func(parts ...any) []any { return parts },
		"took": func(from, to time.Time) string {
			if from.IsZero() || to.IsZero() {
				return ""
			}
			return span(to.Sub(from))
		},
		"join": join, "place": where, "sentence": sentence, "capital": capital, "plural": plural,
	}
}

// clock returns how long ago a time is; scripts keep it true while the page stands.
func clock(t, now time.Time, form, kind string) template.HTML {
	if t.IsZero() {
		return "not known"
	}
	return template.HTML(fmt.Sprintf(`<time datetime="%s" title="%s" data-%s>`+form+`</time>`,
		t.UTC().Format(time.RFC3339), t.Local().Format("2 January 2006, 15:04:05 MST"), kind, span(now.Sub(t))))
}

// span returns a duration in its largest unit, as console.js does.
func span(d time.Duration) string {
	switch {
	case d < time.Minute:
		return fmt.Sprintf("%d s", max(0, int(d/time.Second)))
	case d < time.Hour:
		return fmt.Sprintf("%d min", int(d/time.Minute))
	case d < 48*time.Hour:
		return fmt.Sprintf("%d h", int(d/time.Hour))
	}
	return fmt.Sprintf("%d days", int(d/(24*time.Hour)))
}

// moment returns a time with as much of its date as is needed.
func moment(t, now time.Time) string {
	t, now = t.Local(), now.Local()
	switch {
	case t.IsZero():
		return "not known"
	case t.Format(time.DateOnly) == now.Format(time.DateOnly):
		return t.Format("15:04")
	case t.Year() == now.Year():
		return t.Format("2 Jan 15:04")
	}
	return t.Format("2 Jan 2006")
}

// size returns bytes as people say them: memory in powers of 1024, and disks in powers of 1000, as it is printed on
// them.
func size(n int64, step float64, units []string) string {
	if n <= 0 {
		return "not known"
	}
	value := float64(n)
	for value >= step && len(units) > 1 {
		value, units = value/step, units[1:]
	}
	if value < 9.95 && value != float64(int(value)) {
		return fmt.Sprintf("%.1f %s", value, units[0])
	}
	return fmt.Sprintf("%.0f %s", value, units[0])
}

// where returns what an alarm is about: worker-0, disk S6X of worker-0/disk/S6X.
func where(name string) string {
	host, rest, ok := strings.Cut(name, "/")
	if !ok {
		return name
	}
	return host + ", " + strings.ReplaceAll(rest, "/", " ")
}

// capital returns a text that begins with a capital, unless that is a name such as worker-0.
func capital(text string) string {
	if word, _, _ := strings.Cut(text, " "); text == "" || strings.ContainsAny(word, "0123456789-_./") {
		return text
	}
	return strings.ToUpper(text[:1]) + text[1:] // other letters than those of ASCII stay as they are
}

// sentence returns a text that begins like [capital]'s and ends with a full stop.
func sentence(text string) string {
	text = strings.TrimSpace(text)
	if text != "" && !strings.ContainsAny(text[len(text)-1:], ".!?:") {
		text += "."
	}
	return capital(text)
}

// plural returns a number and its noun.
func plural(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}
