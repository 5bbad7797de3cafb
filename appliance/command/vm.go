package command

import (
	"github.com/spf13/cobra"

	"roost/appliance/cli"
)

// VM returns the roost vm command.
func VM() *cobra.Command {
	return cli.Noun("vm", "Create and manage virtual machines")
}
