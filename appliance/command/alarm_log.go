package command

import (
	"context"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/client"
)

func alarmLogCommand() *cobra.Command {
	n := &notice{Notice: api.Notice{Verb: api.Log}}
	c := &cobra.Command{
		Use:   "log TEXT",
		Short: "Write to the site's event log",
		Long: "Write to the site's event log, which is for what people should know later. On a host this needs no site. A program may\n" +
			"log 100 messages at once, and then one each minute; others are counted. Its journal is the place for more.",
		Example: "  roost alarm log 'moved to the second power supply' --severity warning",
		Args:    cli.Exact(1),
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
