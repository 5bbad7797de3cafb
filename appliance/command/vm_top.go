package command

import (
	"io"
	"strings"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/client"
)

func vmTopCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "top VM", Short: "Show a VM's usage of CPU, memory, disks and network",
		Example: "  roost vm top web --period day", Args: cli.Exact(1),
	}
	format := cli.OutputFlag(c)
	period := c.Flags().String("period", "hour", "period of the graphs: "+cli.Either(api.Periods()))
	cli.Restrict(c, "period", api.Periods()...)
	return onVM(c, func(site *client.Client, args []string) error {
		graphs, err := site.VMGraphs(c.Context(), args[0], *period)
		if err != nil {
			return err
		}
		var out strings.Builder
		if err := printGraphs(&out, graphs, *format); err != nil {
			return err
		}
		_, err = io.WriteString(c.OutOrStdout(), out.String())
		return err
	})
}
