package command

import (
	"github.com/spf13/cobra"

	"roost/appliance/cli"
)

// Session returns the verbs for browsers that are signed in to the web console.
func Session() *cobra.Command {
	return cli.Noun("session", "Show and sign out browsers of the web console", sessionListCommand(), sessionEndCommand())
}
