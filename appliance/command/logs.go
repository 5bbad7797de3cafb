package command

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/spf13/cobra"

	"roost/appliance/api"
)

func hostLogsCommand() *cobra.Command {
	var query api.JournalQuery
	var since string
	c := &cobra.Command{
		Use:               "logs HOST",
		Short:             "Show the journal of a host",
		Args:              Exact(1),
		ValidArgsFunction: first(hosts),
	}
	c.Long = "Show the journal of a host, or only the lines of some units or of one component. This needs the role\n" +
		"operator, because programs write passwords and tokens into journals. Every access is recorded in the audit log.\n" +
		"\n\n" +
		"If a program logs plain text without a priority, the priority is read from the line itself."
	c.Example = "  roost host logs worker-0 --component ceph --since 1h\n" +
		"  roost host logs controller-0 --unit openstack-nova-compute.service --priority err\n" +
		"  roost host logs worker-0 --follow"
	format := outputFlag(c, "text", "json")
	f := c.Flags()
	f.StringSliceVarP(&query.Units, "unit", "u", nil,
		"only lines of this systemd unit, or of units that match a pattern; may be repeated")
	f.StringVar(&query.Component, "component", "",
		"only lines of this component: kubernetes, ceph, openstack, roost, or the kernel")
	f.StringVarP(&query.Priority, "priority", "p", "",
		"only lines of at least this priority: "+strings.Join(api.Priorities(), ", "))
	f.StringVar(&since, "since", "",
		"only lines since this time: a duration ago (2d, 1h30m), or a date and time (2026-12-20 10:00)")
	f.IntVarP(&query.Lines, "lines", "n", 100,
		"number of most recent lines; 0 for all, which is the default with --since")
	f.BoolVarP(&query.Follow, "follow", "f", false, "also print new lines as they arrive, until interrupted")
	c.MarkFlagsMutuallyExclusive("unit", "component")
	Offer(c, "component", cobra.FixedCompletions(loggingComponents(), cobra.ShellCompDirectiveNoFileComp))
	Offer(c, "priority", cobra.FixedCompletions(api.Priorities(), cobra.ShellCompDirectiveNoFileComp))
	c.RunE = func(c *cobra.Command, args []string) error {
		var err error
		if query.Since, err = parseSince(since, time.Now()); err != nil {
			return usage(c, err)
		}
		if since != "" && !c.Flags().Changed("lines") {
			query.Lines = 0
		}
		if err := query.Validate(); err != nil {
			return usage(c, err)
		}
		site, err := connect(c)
		if err != nil {
			return err
		}
		found := false
		err = site.Journal(c.Context(), args[0], query, func(line *api.JournalLine) error {
			found = true
			return writeLine(c.OutOrStdout(), line, *format)
		})
		if err == nil && !found {
			fmt.Fprintf(c.ErrOrStderr(), "The journal of %s has no matching lines.\n", args[0])
		}
		return err
	}
	return c
}

func loggingComponents() []string {
	return []string{"kubernetes", "ceph", "openstack", "roost", "kernel"}
}

// parseSince parses the value of --since. An empty text gives the zero time.
func parseSince(text string, now time.Time) (time.Time, error) {
	if text == "" {
		return time.Time{}, nil
	}
	if ago, err := parseSpan(strings.TrimPrefix(text, "-")); err == nil {
		return now.Add(-ago), nil
	}
	for _, form := range []string{time.RFC3339, time.DateTime, "2006-01-02 15:04", time.DateOnly} {
		if t, err := time.ParseInLocation(form, text, now.Location()); err == nil {
			return t, nil
		}
	}
	for _, form := range []string{time.TimeOnly, "15:04"} { // of today
		today := now.Format(time.DateOnly) + " " + text
		if t, err := time.ParseInLocation(time.DateOnly+" "+form, today, now.Location()); err == nil {
			return t, nil
		}
	}
	return time.Time{}, errors.New("cannot use --since " + strconv.Quote(text) +
		": want a duration, such as 2d or 1h30m, or a date and time, such as 2026-12-20 10:00")
}

// parseSpan parses a duration that may begin with days: 2d, 1d12h.
func parseSpan(text string) (time.Duration, error) {
	rest := text
	var span time.Duration
	if days, after, of := strings.Cut(text, "d"); of {
		n, err := strconv.ParseUint(days, 10, 16)
		if err != nil {
			return 0, err
		}
		if span, rest = time.Duration(n)*24*time.Hour, after; rest == "" {
			return span, nil
		}
	}
	more, err := time.ParseDuration(rest)
	return span + more, err
}

// spanFlag is a duration flag that also accepts days.
type spanFlag time.Duration

func (s *spanFlag) Type() string   { return "duration" }
func (s *spanFlag) String() string { return time.Duration(*s).String() }

func (s *spanFlag) Set(text string) error {
	span, err := parseSpan(text)
	if err != nil {
		return errors.New("want a duration, such as 2d or 1h30m")
	}
	*s = spanFlag(span)
	return nil
}

// writeLine prints a journal line, either as text that is safe for a terminal, or as one JSON object.
func writeLine(w io.Writer, line *api.JournalLine, format string) error {
	if format == "json" {
		return json.NewEncoder(w).Encode(line)
	}
	source := line.Source
	if line.PID != 0 {
		source += "[" + strconv.Itoa(line.PID) + "]"
	}
	head := line.Time.Local().Format(time.DateTime) + " " + Printable(source) + ": "
	message := strings.ReplaceAll(Printable(strings.TrimRight(line.Message, "\n")), "\n", "\n"+strings.Repeat(" ", 4))
	_, err := fmt.Fprintln(w, head+message)
	return err
}

// Printable escapes everything that a terminal could interpret as a command. Line feeds and tabs are kept.
func Printable(text string) string {
	var b strings.Builder
	for _, r := range text {
		if r == '\n' || r == '\t' || unicode.IsPrint(r) {
			b.WriteRune(r)
			continue
		}
		quoted := strconv.QuoteRuneToASCII(r)
		b.WriteString(quoted[1 : len(quoted)-1])
	}
	return b.String()
}

// whyFailed returns the command that shows why a host is unhealthy. It is empty if the host is healthy or unreachable.
func whyFailed(h *api.Host) string {
	if h.Phase != api.InService || h.Availability == api.Offline {
		return ""
	}
	for _, c := range h.Components {
		if c.State == api.Failed {
			name, _, _ := strings.Cut(c.Name, "-") // the journal has openstack-controller and others as one
			return "roost host logs " + h.Name + " --component " + name + " --priority warning"
		}
	}
	if h.Availability != api.Available {
		return "roost host logs " + h.Name + " --priority warning"
	}
	return ""
}
