package command

import (
	"fmt"

	"github.com/spf13/cobra"

	"roost/appliance/cli"
	"roost/appliance/client"
)

// Version returns the roost version command; roost --version prints the same line.
func Version() *cobra.Command {
	c := &cobra.Command{Use: "version", Short: "Print the version of this program", Args: cli.Exact(0)}
	format := cli.OutputFlag(c)
	c.RunE = func(c *cobra.Command, _ []string) error {
		program := client.ThisProgram()
		if *format == "table" { // a single line needs no table
			_, err := fmt.Fprintln(c.OutOrStdout(), program)
			return err
		}
		return cli.Table{Value: program}.Print(c.OutOrStdout(), *format)
	}
	return c
}
