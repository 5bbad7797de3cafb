package command

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/client"
)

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
		Args: cli.Exact(2),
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
