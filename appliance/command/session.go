package command

import (
	"github.com/spf13/cobra"

	"roost/appliance/cli"
)

// Session returns the roost session command.
func Session() *cobra.Command {
	return cli.Noun("session", "List and end web console sessions", sessionListCommand(), sessionEndCommand())
}
