package onhost

import (
	"context"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/client"
)

func logCommand(remote Remote) *cobra.Command {
	n := &notice{Notice: api.Notice{Verb: api.Log}, remote: remote}
	c := &cobra.Command{
		Use:   "log TEXT",
		Short: "Write a message to the site's event log",
		Long: "Write a message to the site's event log. On a host, this command works while the site is " +
			"unreachable. Each program may log a burst of 100 messages, then one per minute; further messages are " +
			"only counted. Use the journal for detailed logs.",
		Example: "  roost alarm log 'moved to the second power supply' --severity warning",
		Args:    cli.Exact(1),
		RunE: func(c *cobra.Command, args []string) error {
			n.Text = args[0]
			return n.send(c, func(ctx context.Context, site *client.Client) error {
				_, err := site.LogEvent(ctx, n.remark())
				return err
			})
		},
	}
	n.defineOwnerFlags(c)
	n.defineTextFlags(c)
	return c
}
