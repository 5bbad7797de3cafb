package command

import (
	"github.com/spf13/cobra"

	"roost/appliance/cli"
)

// App returns the roost app command.
func App() *cobra.Command {
	return cli.Noun("app", "Pack applications, and follow and roll back their versions",
		appPackCommand(), appPushCommand(), appListCommand(), appShowCommand(), appRollbackCommand(),
		appRetryCommand(), appRestoreCommand())
}
