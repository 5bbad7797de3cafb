package message

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
)

// subject says in one line what a message is about.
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
		line = "over: " + title
	case summary:
		return fmt.Sprintf("%s%d things to do when there is time", site, n.More+1)
	}
	if n.More > 0 {
		line += fmt.Sprintf(", and %d more", n.More)
	}
	return site + line
}

// onHost names the host of an alarm, which the text of a custom one does not; empty if it has none.
func onHost(a *api.AlarmNotice) string {
	if !strings.HasPrefix(a.Entity, "host/") || a.Name == "" || strings.HasPrefix(a.Name, "host/") {
		return ""
	}
	host, _, _ := strings.Cut(a.Name, "/")
	return " on " + host
}

// body says what is wrong, for people.
func body(n *api.Notification) string { return brief(n, math.MaxInt, strings.NewReplacer()) }

// brief is a body of at most so many bytes, as plain writes it. It counts the alarms that find no room.
func brief(n *api.Notification, most int, plain *strings.Replacer) string {
	if n.Alarm == nil {
		return plain.Replace("Site " + n.Site + " can reach you.\n")
	}
	rest := func(told int) string {
		if told > n.More {
			return ""
		}
		line := fmt.Sprintf("\nAlarms that are not shown here: %d. All: roost alarm list --site %s\n",
			n.More+1-told, n.Site)
		return plain.Replace(line)
	}
	var text string
	told := 0
	for _, a := range slices.Concat([]api.AlarmNotice{*n.Alarm}, n.Others) {
		next := plain.Replace(explain(&a))
		if told > 0 {
			next = "\n" + next
		}
		if len(text)+len(next)+len(rest(told+1)) > most {
			break
		}
		text += next
		told++
	}
	return text + rest(told)
}

func explain(a *api.AlarmNotice) string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s%s (%s)\n%s\n", a.Title, onHost(a), a.Severity, a.Text)
	since := a.Raised.UTC().Format("2006-01-02 15:04 MST")
	if !a.Cleared.IsZero() && a.Cleared.Before(a.Raised) { // the clock was set back
		return b.String() + "It is over.\n"
	}
	if !a.Cleared.IsZero() {
		fmt.Fprintf(&b, "It began at %s and is over after %s.\n", since, a.Cleared.Sub(a.Raised).Round(time.Second))
		return b.String()
	}
	fmt.Fprintf(&b, "Since %s.\n", since)
	if a.Remedy != "" {
		fmt.Fprintf(&b, "What to do: %s\n", a.Remedy)
	}
	if a.Next != "" {
		fmt.Fprintf(&b, "    %s\n", a.Next)
	}
	return b.String()
}
