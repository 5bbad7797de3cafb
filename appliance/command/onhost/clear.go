package onhost

import (
	"cmp"
	"context"
	"regexp"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/client"
)

var alarmID = regexp.MustCompile(`^[0-9a-f]{16}$`)

func clearCommand(remote Remote) *cobra.Command {
	n := &notice{Notice: api.Notice{Verb: api.Clear}, remote: remote}
	c := &cobra.Command{
		Use:   "clear ALARM",
		Short: "Clear a custom alarm, or an alarm that reports a past event",
		Long: "Clear a custom alarm that a program or an operator raised. On a host, ALARM is the name that it was " +
			"raised with. Elsewhere, ALARM is that name or the ID, and you can also clear an alarm that reports a " +
			"past event, such as host-crashed.\n\n" +
			"All other alarms clear automatically when their condition ends.",
		Example: "  roost alarm clear backup-failed\n  roost alarm clear leak --host worker-0",
		Args:    cli.Exact(1),
		RunE: func(c *cobra.Command, args []string) error {
			n.Name = args[0]
			return n.send(c, func(ctx context.Context, site *client.Client) error {
				ref := n.Name
				if within := cmp.Or(n.host, n.entity); within != "" && !alarmID.MatchString(ref) {
					ref = within + "/" + ref
				}
				_, err := site.ClearAlarm(ctx, ref)
				return err
			})
		},
	}
	n.defineOwnerFlags(c)
	return c
}
