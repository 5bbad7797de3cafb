package command

import (
	"github.com/spf13/cobra"

	"roost/appliance/cli"
)

// Event returns the roost event command.
func Event() *cobra.Command {
	return cli.Noun("event", "Show the site's event log: alarm changes and operator actions",
		eventListCommand())
}
