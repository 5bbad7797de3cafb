package command

import (
	"github.com/spf13/cobra"

	"roost/appliance/client"
)

func updatePauseCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "pause [UPDATE]",
		Short: "Pause an update before its next host",
		Long: "Pause an update. Hosts that have already started complete their update, including the restart. No " +
			"other host starts until you run roost update resume.",
		Args: cobra.MaximumNArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			return changeUpdate(c, args, "table", (*client.Client).PauseUpdate)
		},
	}
}
