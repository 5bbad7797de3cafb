package command

import (
	"encoding/json"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
)

func hostLogsCommand() *cobra.Command {
	var query api.JournalQuery
	var since, until string
	var boot int
	c := &cobra.Command{
		Use:               "logs HOST",
		Short:             "Show the journal of a host",
		Args:              cli.Exact(1),
		ValidArgsFunction: cli.FirstArg(completeHosts),
	}
	c.Long = "Show the journal of a host, optionally filtered by unit, component or text. This requires the operator " +
		"role, because journals can contain passwords and tokens. Every access is recorded in the audit log.\n\n" +
		"If a program logs plain text without a priority, the priority is derived from the text of the line."
	c.Example = "  roost host logs worker-0 --component ceph --since 1h\n" +
		"  roost host logs controller-0 --unit openstack-nova-compute.service --priority err\n" +
		"  roost host logs worker-0 --boot -1\n" +
		"  roost host logs worker-0 --follow"
	format := cli.FormatFlag(c, "text", "json")
	f := c.Flags()
	f.StringSliceVarP(&query.Units, "unit", "u", nil,
		"show only this systemd unit, or units that match a pattern; may be repeated")
	f.StringVar(&query.Component, "component", "",
		"show only this component: kubernetes, ceph, openstack, roost or kernel")
	f.StringVarP(&query.Priority, "priority", "p", "",
		"minimum priority: "+strings.Join(api.Priorities(), ", "))
	f.StringVarP(&query.Text, "grep", "g", "", "show only lines that contain this text, in any case")
	f.StringVar(&since, "since", "",
		"show lines since a duration ago (2d, 1h30m) or a date and time (2026-12-20 10:00)")
	f.StringVar(&until, "until", "", "show lines up to a duration ago or a date and time, as for --since")
	f.IntVarP(&boot, "boot", "b", 0, "show only this boot: 0 is the current one, -1 the previous one (default: all)")
	f.IntVarP(&query.Lines, "lines", "n", 100,
		"number of most recent lines; 0 shows all, which is the default with --since")
	f.BoolVarP(&query.Follow, "follow", "f", false, "keep printing new lines until interrupted")
	shells := f.Bool("shell", false, "show the recordings of root shells instead; this requires the admin role")
	c.MarkFlagsMutuallyExclusive("unit", "component", "shell")
	cli.Offer(c, "component", cobra.FixedCompletions(loggingComponents(), cobra.ShellCompDirectiveNoFileComp))
	cli.Offer(c, "priority", cobra.FixedCompletions(api.Priorities(), cobra.ShellCompDirectiveNoFileComp))
	c.RunE = func(c *cobra.Command, args []string) error {
		var err error
		query.Since, err = cli.ParseSince(since, time.Now())
		if err != nil {
			return cli.Usage(c, err)
		}
		query.Until, err = cli.ParseTime("--until", until, time.Now())
		if err != nil {
			return cli.Usage(c, err)
		}
		if c.Flags().Changed("boot") {
			query.Boot = &boot
		}
		if since != "" && !c.Flags().Changed("lines") {
			query.Lines = 0
		}
		if err := query.Validate(); err != nil {
			return cli.Usage(c, err)
		}
		site, err := connect(c)
		if err != nil {
			return err
		}
		read := site.Journal
		if *shells {
			read = site.ShellRecordings
		}
		found := false
		err = read(c.Context(), args[0], query, func(line *api.JournalLine) error {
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
	return append(api.Families(), "roost", "kernel")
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
	head := line.Time.Local().Format(time.DateTime) + " " + cli.Printable(source) + ": "
	message := strings.ReplaceAll(cli.Printable(strings.TrimRight(line.Message, "\n")), "\n", "\n    ")
	_, err := fmt.Fprintln(w, head+message)
	return err
}
