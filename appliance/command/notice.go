package command

import (
	"cmp"
	"context"
	"errors"
	"regexp"
	"time"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/client"
)

// OnHost returns roost as hosts have it: with the verbs that need no site, for people and scripts there.
func OnHost() *cobra.Command {
	root := &cobra.Command{
		Use: "roost", Short: "Report what is wrong on this host", SilenceErrors: true, SilenceUsage: true,
		Long: "Report what is wrong on this host. All else is done with roost on your own computer.",
	}
	root.AddCommand(Noun(
		"alarm", "Raise, clear and list alarms of this host", hereCommand(), alarmRaiseCommand(), alarmClearCommand(),
		alarmLogCommand(),
	))
	Conform(root)
	return root
}

// notice is a verb by which programs and people say something.
type notice struct {
	api.Notice
	host string
}

// flags adds those that all of these verbs have.
func (n *notice) flags(c *cobra.Command) {
	c.Flags().StringVar(&n.Program, "program", "",
		"on a host: whose alarm it is; default the service that runs this, or the user")
	c.Flags().StringVar(&n.host, "host", "", "elsewhere: the host that it is about; default the site as a whole")
	c.MarkFlagsMutuallyExclusive("program", "host")
}

func (n *notice) texts(c *cobra.Command) {
	severities := []string{"warning", "minor", "major", "critical"}
	c.Flags().Var(choice{(*string)(&n.Severity), severities}, "severity", "how bad it is: "+either(severities))
	Offer(c, "severity", cobra.FixedCompletions(severities, cobra.ShellCompDirectiveNoFileComp))
	c.Flags().StringVar(&n.Title, "title", "", "a few words for lists")
}

// isHere reports whether this is a host and the notice is for its own daemon.
func (n *notice) isHere(c *cobra.Command) bool {
	if site := c.Flags().Lookup("site"); n.host != "" || site != nil && site.Changed {
		return false
	}
	return client.Local{}.IsThere() || c.Flags().Lookup("site") == nil
}

func (n *notice) remark() api.Remark {
	return api.Remark{Host: n.host, Name: n.Name, Severity: n.Severity, Title: n.Title, Text: n.Text, Remedy: n.Remedy}
}

// say tells this host's daemon, or the site.
func (n *notice) say(c *cobra.Command, remote func(ctx context.Context, site *client.Client) error) error {
	check := n.Notice // what is sent keeps its words
	if err := check.Validate(); err != nil {
		return usage(c, err)
	}
	if n.isHere(c) {
		_, err := client.Local{}.Tell(c.Context(), n.Notice)
		return err
	}
	if n.Program != "" || n.Expires != 0 {
		return usage(c, errors.New("cannot use --program and --expires here: only programs on a host have them"))
	}
	site, err := connect(c)
	if err != nil {
		return err
	}
	return remote(c.Context(), site)
}

func alarmRaiseCommand() *cobra.Command {
	n := &notice{Notice: api.Notice{Verb: api.Raise}}
	c := &cobra.Command{
		Use:   "raise NAME TEXT",
		Short: "Raise an alarm of your own, or change it",
		Long: "Raise an alarm of your own, or change it. NAME tells it apart from others of the same program; TEXT says what is\n" +
			"wrong. On a host this needs no site: the alarm is kept through restarts, and sent when the site can be reached.\n" +
			"Elsewhere it is raised in your name.",
		Example: "  roost alarm raise backup-failed \"the backup ended with status $?\" --severity minor --expires 25h\n" +
			"  roost alarm raise leak 'water under the rack' --host worker-0",
		Args: Exact(2),
		RunE: func(c *cobra.Command, args []string) error {
			n.Name, n.Text = args[0], args[1]
			return n.say(c, func(ctx context.Context, site *client.Client) error {
				a, err := site.RaiseAlarm(ctx, n.remark())
				if err == nil {
					err = alarmTable([]api.Alarm{*a}, time.Now()).Print(c.OutOrStdout(), "table")
				}
				return err
			})
		},
	}
	n.flags(c)
	n.texts(c)
	c.Flags().StringVar(&n.Remedy, "remedy", "", "what to do about it; one sentence")
	c.Flags().DurationVar(&n.Expires, "expires", 0, "on a host: end it when it is not raised again within this time")
	return c
}

var alarmID = regexp.MustCompile(`^[0-9a-f]{16}$`)

func alarmClearCommand() *cobra.Command {
	n := &notice{Notice: api.Notice{Verb: api.Clear}}
	c := &cobra.Command{
		Use:   "clear ALARM",
		Short: "End an alarm that a program or a person raised",
		Long: "End an alarm that a program or a person raised. On a host, ALARM is the name that it was raised with; elsewhere it is\n" +
			"that name or the id. There you also end an alarm that reports a past event, such as host-crashed.\n" +
			"All others end by themselves when nothing is wrong any more.",
		Example: "  roost alarm clear backup-failed\n  roost alarm clear leak --host worker-0",
		Args:    Exact(1),
		RunE: func(c *cobra.Command, args []string) error {
			n.Name = args[0]
			return n.say(c, func(ctx context.Context, site *client.Client) error {
				ref := n.Name
				if n.host != "" && !alarmID.MatchString(ref) {
					ref = n.host + "/" + ref
				}
				_, err := site.ClearAlarm(ctx, ref)
				return err
			})
		},
	}
	n.flags(c)
	return c
}

func alarmLogCommand() *cobra.Command {
	n := &notice{Notice: api.Notice{Verb: api.Log}}
	c := &cobra.Command{
		Use:   "log TEXT",
		Short: "Write to the site's event log",
		Long: "Write to the site's event log, which is for what people should know later. On a host this needs no site. A program may\n" +
			"log 100 messages at once, and then one each minute; others are counted. Its journal is the place for more.",
		Example: "  roost alarm log 'moved to the second power supply' --severity warning",
		Args:    Exact(1),
		RunE: func(c *cobra.Command, args []string) error {
			n.Text = args[0]
			return n.say(c, func(ctx context.Context, site *client.Client) error {
				_, err := site.Note(ctx, n.remark())
				return err
			})
		},
	}
	n.flags(c)
	n.texts(c)
	return c
}

// hereCommand lists without a site.
func hereCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "list", Short: "List what is wrong on this host, also while no site can be reached", Args: Exact(0),
		Example: "  roost alarm list",
	}
	format := OutputFlag(c)
	c.RunE = func(c *cobra.Command, _ []string) error {
		all, err := client.Local{}.Tell(c.Context(), api.Notice{Verb: api.Ask, Name: api.Everything})
		if err != nil {
			return err
		}
		t := Table{Value: all, Head: []string{"SEVERITY", "ALARM", "FOR", "PROBLEM"}}
		for _, n := range all {
			since := "-"
			if !n.Since.IsZero() {
				since = roughly(time.Since(n.Since))
			}
			t.Rows = append(t.Rows, []string{string(n.Severity), cmp.Or(n.Title, n.Name), since, Printable(n.Text)})
		}
		return t.Print(c.OutOrStdout(), *format)
	}
	return c
}
