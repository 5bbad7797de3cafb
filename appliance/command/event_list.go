package command

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
)

func eventListCommand() *cobra.Command {
	c := &cobra.Command{
		Use:     "list",
		Aliases: []string{"ls"},
		Short:   "List what happened, the newest first",
		Long: "List what happened within the last 90 days, the newest first: alarms that came and went, and who did what.\n" +
			"With --watch the newest comes last, and new events follow as they happen.",
		Example: "  roost event list --since 2d --host worker-0\n  roost event list --watch",
		Args:    cli.Exact(0),
	}
	format := cli.WideFlag(c)
	f := c.Flags()
	since := f.String("since", "", "only events since this time: a duration ago (2d, 1h30m), or a date and time (2026-12-20 10:00)")
	host := f.String("host", "", "only events of this host")
	lines := f.IntP("lines", "n", 100, "number of most recent events; 0 for all, which is the default with --since")
	watch := f.BoolP("watch", "w", false, "also print new events as they happen, until interrupted")
	cli.Offer(c, "host", completeHosts)
	c.RunE = func(c *cobra.Command, _ []string) error {
		from, err := cli.ParseSince(*since, time.Now())
		if err != nil {
			return cli.Usage(c, err)
		}
		if *since != "" && !f.Changed("lines") {
			*lines = 0
		}
		site, err := connect(c)
		if err != nil {
			return err
		}
		events, revision, err := site.Events(c.Context(), *host, from, max(0, *lines))
		if err != nil {
			return err
		}
		width := cli.TerminalWidth(c.OutOrStdout())
		if !*watch {
			return eventTable(events, *format, width).Print(c.OutOrStdout(), *format)
		}
		last, err := printEvents(c.OutOrStdout(), events, *format, width, "")
		if err != nil {
			return err
		}
		return site.Watch(c.Context(), revision, []string{"event", "audit"}, func(change api.Event) error {
			begin := cmp.Or(change.ID, last) // of a watch that was interrupted for long, the change has none
			if begin == "" || begin < last || change.ID == last {
				return nil // it was printed with one before it
			}
			// What a watch brings has no names of hosts, and is not of one host.
			events, _, err := site.Events(c.Context(), *host, eventTime(begin), 0)
			if err == nil {
				last, err = printEvents(c.OutOrStdout(), events, *format, width, cmp.Or(last, "0"))
			}
			return err
		})
	}
	return c
}

// eventTime returns the time with which the id of an event begins.
func eventTime(id string) time.Time {
	moment, err := strconv.ParseInt(id[:min(len(id), 16)], 16, 64)
	if err != nil {
		return time.Time{}
	}
	return time.Unix(0, moment)
}

// printEvents prints those of events that came after last, the newest last, and returns the id of that. The first call,
// which has no last, prints the head of the table.
func printEvents(w io.Writer, events []api.Entry, format string, width int, last string) (string, error) {
	events = slices.DeleteFunc(events, func(e api.Entry) bool { return e.ID <= last })
	slices.Reverse(events)
	if last != "" && len(events) == 0 {
		return last, nil
	}
	t := eventTable(events, format, width)
	for _, row := range t.Rows {
		row[1] = fmt.Sprintf("%-*s", widestName, row[1]) // so that later lines stand below these
	}
	var text strings.Builder
	if err := t.Print(&text, format); err != nil {
		return last, err
	}
	out := text.String()
	if last != "" && (format == "table" || format == "wide") {
		_, out, _ = strings.Cut(out, "\n")
	}
	if len(events) > 0 {
		last = events[len(events)-1].ID
	}
	_, err := io.WriteString(w, out)
	return last, err
}

const (
	widestName  = 16
	beforeEvent = len("Dec 20 03:37") + widestName + 2*len("  ") // columns
)

// eventTable cuts the lines of the format table to width columns, unless that is 0.
func eventTable(events []api.Entry, format string, width int) cli.Table {
	t := cli.Table{Head: []string{"TIME", "ON", "EVENT", "ALARM", "BY"}, Wide: []string{"ALARM", "BY"}, Value: events}
	for _, e := range events {
		on, what := cli.Printable(e.Name), strings.Join(strings.Fields(cli.Printable(eventText(e))), " ")
		if format == "table" {
			on, _, _ = strings.Cut(on, "/")
		}
		if format == "table" && width > 0 {
			on, what = shorten(on, widestName), shorten(what, width-beforeEvent)
		}
		t.Rows = append(t.Rows, []string{e.Time.Local().Format("Jan _2 15:04"), dash(on), what, dash(e.Kind),
			dash(cmp.Or(e.ByName, e.By))})
	}
	return t
}

// eventText returns what happened in a few words.
func eventText(e api.Entry) string {
	on, _, _ := strings.Cut(e.Name, "/")
	text := cmp.Or(strings.TrimPrefix(e.Text, on+": "), e.Title, e.Kind)
	if e.Alarm != "" && e.Label() != e.Kind {
		text = e.Label() + ": " + text
	}
	_, who, _ := strings.Cut(e.By, "/")
	who = cmp.Or(e.ByName, who)
	switch {
	case e.Change == "logged" && e.Severity == "":
		return text
	case e.Change == "raised", e.Change == "logged":
		return string(e.Severity) + ": " + text
	case e.Alarm == "":
		if text = e.Change; e.Text != "" {
			text += ": " + e.Text
		}
		if e.Result != "" {
			text = "refused to " + text
		}
		if e.By == e.Entity { // a host did it itself
			return text
		}
		return who + ": " + text
	case e.By != "":
		if e.Note != "" {
			text = e.Note
		}
		return who + ": " + e.Change + " " + e.Label() + ": " + strings.TrimPrefix(text, e.Label()+": ")
	case e.Change == "worse", e.Change == "better":
		return "now " + string(e.Severity) + ": " + text
	case e.Change == "cleared":
		return "over: " + text
	}
	return e.Change + ": " + text
}

// shorten cuts a text to so many characters.
func shorten(text string, most int) string {
	if r := []rune(text); len(r) > most {
		return strings.TrimSpace(string(r[:most-1])) + "…"
	}
	return text
}
