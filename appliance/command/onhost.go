package command

import (
	"cmp"
	"time"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/client"
)

// OnHost returns the roost command that is installed on hosts. It has only the commands that work without a site.
func OnHost() *cobra.Command {
	root := &cobra.Command{
		Use: "roost", Short: "Manage the alarms of this host", SilenceErrors: true, SilenceUsage: true,
		Long: "Manage the alarms of this host. For all other tasks, run roost on your own computer.",
	}
	root.AddCommand(cli.Noun(
		"alarm", "Raise, clear and list the alarms of this host",
		localAlarmListCommand(), alarmRaiseCommand(), alarmClearCommand(), alarmLogCommand(),
	))
	cli.Conform(root)
	return root
}

// localAlarmListCommand lists alarms through the local daemon.
func localAlarmListCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "list", Short: "List the alarms of this host, even if the site is unreachable", Args: cli.Exact(0),
		Example: "  roost alarm list",
	}
	format := cli.OutputFlag(c)
	c.RunE = func(c *cobra.Command, _ []string) error {
		all, err := client.Local{}.Notify(c.Context(), api.Notice{Verb: api.ListAlarms, Name: api.AllAlarms})
		if err != nil {
			return err
		}
		t := cli.Table{Value: all, Head: []string{"SEVERITY", "ALARM", "AGE", "PROBLEM"}}
		for _, n := range all {
			since := "-"
			if !n.Since.IsZero() {
				since = shortDuration(time.Since(n.Since))
			}
			t.Rows = append(t.Rows, []string{string(n.Severity), cmp.Or(n.Title, n.Name), since, cli.Printable(n.Text)})
		}
		return t.Print(c.OutOrStdout(), *format)
	}
	return c
}
