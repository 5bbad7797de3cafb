package command

import (
	"github.com/spf13/cobra"

	"roost/appliance/cli"
)

// Event returns the verbs for what happened on a site.
func Event() *cobra.Command {
	return cli.Noun("event", "Show what happened on a site: alarms that came and went, and who did what",
		eventListCommand())
}
