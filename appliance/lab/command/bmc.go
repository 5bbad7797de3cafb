package command

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"roost/appliance/cli"
	"roost/appliance/lab/redfish"
)

func bmc(open opener) *cobra.Command {
	var known []string
	for _, f := range redfish.Faults() {
		known = append(known, string(f))
	}
	c := &cobra.Command{
		Use: "bmc MACHINE", Short: "Start a machine's Redfish BMC, and print how to register it", Args: cli.Exact(1),
		Long: "Start a machine's Redfish BMC, and print how to register it. The BMC really switches the machine. A " +
			"boot from the network through it erases the system disk.\n\n" +
			"Each call replaces the BMC's faults. They are: " + strings.Join(known, ", ") + ".",
		Example:           "  roost lab bmc c2\n  roost lab bmc c2 --fault fan-failed",
		ValidArgsFunction: open.complete(),
	}
	names := c.Flags().StringSlice("fault", nil, "fault of the BMC; may be repeated")
	cli.Offer(c, "fault", cobra.FixedCompletions(known, cobra.ShellCompDirectiveNoFileComp))
	c.RunE = func(c *cobra.Command, args []string) error {
		var faults []redfish.Fault
		for _, name := range *names {
			if !slices.Contains(known, name) {
				return cli.Usage(c, fmt.Errorf("unknown fault %q: want %s", name, cli.Either(known)))
			}
			faults = append(faults, redfish.Fault(name))
		}
		m, err := open.machine(args[0])
		if err != nil {
			return err
		}
		b, err := m.StartBMC(faults...)
		if err != nil {
			return err
		}
		_, err = fmt.Fprintf(c.OutOrStdout(), "roost host bmc %s --address %s --user %s --password-file %s\n",
			m.MAC(), b.URL(), b.User, b.PasswordFile)
		return err
	}
	return c
}
