package command

import (
	"fmt"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
)

func hostPingCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "ping HOST TARGET[:PORT]",
		Short: "Test the name lookup, route, ping and TCP connection from a host",
		Long: "Have a host resolve the name of a machine, look up the route to it, and ping it. With a port, the host " +
			"also opens a TCP connection, without a proxy. The command fails unless that connection succeeds or, " +
			"without a port, a ping is answered. It requires the operator role.",
		Example: "  roost host ping worker-0 nas.example:445\n  roost host ping worker-0 10.20.0.12 --mtu 9000",
		Args:    cli.Exact(2), ValidArgsFunction: cli.FirstArg(completeHosts),
	}
	format := cli.OutputFlag(c)
	mtu := c.Flags().Int("mtu", 0, "send IP packets of this many bytes, which may not be fragmented")
	c.RunE = func(c *cobra.Command, args []string) error {
		request := api.PingRequest{Target: args[1], MTU: *mtu}
		if _, _, err := request.Parse(); err != nil {
			return cli.Usage(c, err)
		}
		site, err := connect(c)
		if err != nil {
			return err
		}
		defer site.Close()
		result, err := site.Ping(c.Context(), args[0], request)
		if err != nil {
			return err
		}
		table := cli.Table{Head: []string{"STEP", "RESULT", "DETAIL"}, Value: result}
		for _, step := range result.Steps {
			word := "failed"
			if step.OK {
				word = "ok"
			}
			table.Rows = append(table.Rows, []string{step.Name, word, step.Detail})
		}
		if err := table.Print(c.OutOrStdout(), *format); err != nil || result.Reachable {
			return err
		}
		return fmt.Errorf("host %s cannot reach %s", args[0], args[1])
	}
	return c
}
