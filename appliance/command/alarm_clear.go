package command

import (
	"context"
	"regexp"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/client"
)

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
		Args:    cli.Exact(1),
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
