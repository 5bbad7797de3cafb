package notify

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
)

// subject returns the one-line subject of a notification.
func subject(n *api.Notification) string {
	site := "[" + n.Site + "] "
	switch {
	case n.Change == test:
		return site + "this is a test"
	case n.Change == heartbeat:
		return site + "the site is alive"
	case n.Alarm == nil:
		return site + n.Change
	}
	title := n.Alarm.Title + onHost(n.Alarm)
	line := string(n.Alarm.Severity) + ": " + title
	switch n.Change {
	case worse:
		line = "now " + line
	case reminder:
		line = "still " + line
	case cleared:
		line = "cleared: " + title
	case summary:
		return fmt.Sprintf("%sdaily summary: %s", site, countAlarms(n.More+1))
	}
	if n.More > 0 {
		line += fmt.Sprintf(", and %d more", n.More)
	}
	return site + line
}

// onHost returns " on HOST" for an alarm on a host, because the text of a custom alarm does not name it. It
// does the same for a custom alarm on a VM, a network or a pod.
func onHost(a *api.AlarmNotice) string {
	if entity := (&api.Condition{Kind: a.Kind, Entity: a.Entity}).CustomEntity(); entity != "" {
		return " on " + entity
	}
	if !strings.HasPrefix(a.Entity, "host/") || a.Name == "" || strings.HasPrefix(a.Name, "host/") {
		return ""
	}
	host, _, _ := strings.Cut(a.Name, "/")
	return " on " + host
}

func countAlarms(n int) string {
	if n == 1 {
		return "1 active alarm"
	}
	return fmt.Sprintf("%d active alarms", n)
}

// body returns the plain-text body of a notification.
func body(n *api.Notification) string { return brief(n, math.MaxInt, strings.NewReplacer()) }

// brief returns a body of at most limit bytes after escaping. Alarms that do not fit are counted.
func brief(n *api.Notification, limit int, escape *strings.Replacer) string {
	if n.Alarm == nil {
		return escape.Replace("Site " + n.Site + " can reach you.\n")
	}
	rest := func(listed int) string {
		if listed > n.More {
			return ""
		}
		line := fmt.Sprintf("\nAlarms not shown here: %d. To list all: roost alarm list --site %s\n",
			n.More+1-listed, n.Site)
		return escape.Replace(line)
	}
	var text string
	listed := 0
	for _, a := range slices.Concat([]api.AlarmNotice{*n.Alarm}, n.Others) {
		next := escape.Replace(explain(&a))
		if listed > 0 {
			next = "\n" + next
		}
		if len(text)+len(next)+len(rest(listed+1)) > limit {
			break
		}
		text += next
		listed++
	}
	return text + rest(listed)
}

func explain(a *api.AlarmNotice) string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s%s (%s)\n%s\n", a.Title, onHost(a), a.Severity, a.Text)
	since := a.Raised.UTC().Format("2006-01-02 15:04 MST")
	if !a.Cleared.IsZero() && a.Cleared.Before(a.Raised) { // the clock was set back
		return b.String() + "Cleared.\n"
	}
	if !a.Cleared.IsZero() {
		fmt.Fprintf(&b, "Raised at %s, cleared after %s.\n", since, a.Cleared.Sub(a.Raised).Round(time.Second))
		return b.String()
	}
	fmt.Fprintf(&b, "Active since %s.\n", since)
	if a.Remedy != "" {
		fmt.Fprintf(&b, "What to do: %s\n", a.Remedy)
	}
	if a.Next != "" {
		fmt.Fprintf(&b, "    %s\n", a.Next)
	}
	return b.String()
}
