package command

import (
	"fmt"

	"github.com/spf13/cobra"

	"roost/appliance/cli"
	"roost/appliance/lab"
)

func switchCommand(open opener) *cobra.Command {
	c := &cobra.Command{
		Use: "switch off|on", Short: "Power the switch of a network off or on", Args: cli.Exact(1),
		Long: "Power the switch of a network off or on. The machines keep running. Powering it on also plugs in\n" +
			"all its cables.",
		Example:   "  roost lab switch off\n  roost lab switch on",
		ValidArgs: []string{"off", "on"},
	}
	network := c.Flags().Int("network", 1, "network of the switch: 1 or 2")
	c.RunE = func(c *cobra.Command, args []string) error {
		bridge := map[int]string{1: lab.Bridge, 2: lab.SecondBridge}[*network]
		if bridge == "" {
			return &cli.UsageError{Command: c, Err: fmt.Errorf("unknown network %d: want 1 or 2", *network)}
		}
		if args[0] != "off" && args[0] != "on" {
			return &cli.UsageError{Command: c, Err: fmt.Errorf("unknown action %q: want off or on", args[0])}
		}
		l, err := open()
		if err != nil {
			return err
		}
		return l.SetSwitch(bridge, args[0] == "on")
	}
	return c
}
