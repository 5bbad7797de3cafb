package onhost

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/client"
)

func raiseCommand(remote Remote) *cobra.Command {
	n := &notice{Notice: api.Notice{Verb: api.Raise}, remote: remote}
	c := &cobra.Command{
		Use:   "raise NAME TEXT",
		Short: "Raise or update a custom alarm",
		Long: "Raise or update a custom alarm. NAME distinguishes it from other alarms of the same program. TEXT " +
			"describes the problem.\n\n" +
			"On a host, this command works while the site is unreachable: the alarm persists across restarts and " +
			"is sent when the connection returns. Elsewhere, the alarm is raised under your operator name.",
		Example: "  roost alarm raise backup-failed \"the backup ended with status $?\" --severity minor --expires 25h\n" +
			"  roost alarm raise leak 'water under the rack' --host worker-0\n" +
			"  roost alarm raise slow 'checkout takes 9 s' --entity kubernetes/pod/shop/web",
		Args: cli.Exact(2),
		RunE: func(c *cobra.Command, args []string) error {
			n.Name = args[0]
			n.Text = args[1]
			return n.send(c, func(ctx context.Context, site *client.Client) error {
				a, err := site.RaiseAlarm(ctx, n.remark())
				if err == nil {
					err = remote.Table([]api.Alarm{*a}, time.Now()).Print(c.OutOrStdout(), "table")
				}
				return err
			})
		},
	}
	n.defineOwnerFlags(c)
	n.defineTextFlags(c)
	c.Flags().StringVar(&n.Remedy, "remedy", "", "how to fix the problem, in one sentence")
	c.Flags().DurationVar(&n.Expires, "expires", 0,
		"clear the alarm unless it is raised again within this time (on a host only)")
	return c
}
