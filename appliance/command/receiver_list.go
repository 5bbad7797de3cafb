package command

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/client"
)

func receiverListCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "list", Aliases: []string{"ls"}, Short: "List receivers and their delivery status",
		Args: cli.Exact(0),
	}
	format := cli.WideFlag(c)
	everywhere := cli.AllSitesFlag(c)
	c.RunE = func(c *cobra.Command, _ []string) error {
		if *everywhere {
			return printAllSites(c, *format,
				receiverTable, func(ctx context.Context, site *client.Client) ([]api.Receiver, error) {
					return site.Receivers(ctx)
				})
		}
		site, err := connect(c)
		if err != nil {
			return err
		}
		receivers, err := site.Receivers(c.Context())
		if err != nil {
			return err
		}
		if len(receivers) == 0 && (*format == "table" || *format == "wide") {
			_, err := fmt.Fprintln(c.OutOrStdout(),
				"No alarm receivers are configured. Add one with roost receiver add.")
			return err
		}
		return receiverTable(receivers).Print(c.OutOrStdout(), *format)
	}
	return c
}
