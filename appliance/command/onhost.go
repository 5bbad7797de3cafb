package command

import (
	"cmp"
	"time"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/client"
)

// OnHost returns roost as hosts have it: with the verbs that need no site, for people and scripts there.
func OnHost() *cobra.Command {
	root := &cobra.Command{
		Use: "roost", Short: "Report what is wrong on this host", SilenceErrors: true, SilenceUsage: true,
		Long: "Report what is wrong on this host. All else is done with roost on your own computer.",
	}
	root.AddCommand(cli.Noun(
		"alarm", "Raise, clear and list alarms of this host", localAlarmListCommand(), alarmRaiseCommand(), alarmClearCommand(),
		alarmLogCommand(),
	))
	cli.Conform(root)
	return root
}

// localAlarmListCommand lists without a site.
func localAlarmListCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "list", Short: "List what is wrong on this host, also while no site can be reached", Args: cli.Exact(0),
		Example: "  roost alarm list",
	}
	format := cli.OutputFlag(c)
	c.RunE = func(c *cobra.Command, _ []string) error {
		all, err := client.Local{}.Tell(c.Context(), api.Notice{Verb: api.Ask, Name: api.Everything})
		if err != nil {
			return err
		}
		t := cli.Table{Value: all, Head: []string{"SEVERITY", "ALARM", "FOR", "PROBLEM"}}
		for _, n := range all {
			since := "-"
			if !n.Since.IsZero() {
				since = roughly(time.Since(n.Since))
			}
			t.Rows = append(t.Rows, []string{string(n.Severity), cmp.Or(n.Title, n.Name), since, cli.Printable(n.Text)})
		}
		return t.Print(c.OutOrStdout(), *format)
	}
	return c
}
