package command

import (
	"github.com/spf13/cobra"

	"roost/appliance/client"
)

func updateAbortCommand() *cobra.Command {
	abort := &cobra.Command{
		Use:   "abort [UPDATE]",
		Short: "Abort an update and leave the remaining hosts unchanged",
		Args:  cobra.MaximumNArgs(1),
	}
	abort.RunE = func(c *cobra.Command, args []string) error {
		return changeUpdate(c, args, "table", (*client.Client).AbortUpdate)
	}
	return abort
}
