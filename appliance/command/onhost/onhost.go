// Package onhost implements the roost command of a host, with which users and scripts raise, clear and list alarms and
// log events. It sends them to the local daemon, so it works while the site is unreachable.
//
// It is separate from package command so that roostd, which is in every image, does not link the operator's commands.
// Those reuse raise, clear and log through [Verbs].
package onhost

import (
	"cmp"
	"time"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/client"
)

// Remote lets the verbs address a site instead of the local daemon. It is zero on a host, which has no operator's
// credentials.
type Remote struct {
	Connect func(*cobra.Command) (*client.Client, error) // returns a client for the site that --site selects
	Table   func([]api.Alarm, time.Time) cli.Table       // formats the alarm that was raised
}

// Verbs returns the verbs raise, clear and log of roost alarm.
func Verbs(remote Remote) []*cobra.Command {
	return []*cobra.Command{raiseCommand(remote), clearCommand(remote), logCommand(remote)}
}

// Command returns the roost command that is installed on hosts.
func Command() *cobra.Command {
	root := &cobra.Command{
		Use: "roost", Short: "Manage the alarms of this host", SilenceErrors: true, SilenceUsage: true,
		Long: "Manage the alarms of this host. For all other tasks, run roost on your own computer.",
	}
	verbs := append(Verbs(Remote{}), listCommand())
	root.AddCommand(cli.Noun("alarm", "Raise, clear and list the alarms of this host", verbs...))
	cli.Conform(root)
	return root
}

// listCommand lists alarms through the local daemon.
func listCommand() *cobra.Command {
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
				since = cli.ShortDuration(time.Since(n.Since))
			}
			t.Rows = append(t.Rows, []string{string(n.Severity), cmp.Or(n.Title, n.Name), since, cli.Printable(n.Text)})
		}
		return t.Print(c.OutOrStdout(), *format)
	}
	return c
}
