//go:build !linux

package command

import (
	"github.com/spf13/cobra"

	"roost/appliance/cli"
)

func serveCommand() *cobra.Command { return cli.NeedsLinux("serve", "Run the hub") }

func backupCommand() *cobra.Command {
	return cli.NeedsLinux("backup", "Back up the hub's key and database")
}
