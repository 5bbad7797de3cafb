package command

import (
	"io"

	"github.com/spf13/cobra"

	"roost/appliance/cli"
	"roost/appliance/manager/fault/mib"
)

func receiverMIBCommand() *cobra.Command {
	return &cobra.Command{
		Use:     "mib",
		Short:   "Print the MIB module for SNMP notifications",
		Example: "  roost receiver mib > /usr/share/snmp/mibs/ROOST-MIB.txt",
		Args:    cli.Exact(0),
		RunE: func(c *cobra.Command, _ []string) error {
			_, err := io.WriteString(c.OutOrStdout(), mib.Text)
			return err
		},
	}
}
