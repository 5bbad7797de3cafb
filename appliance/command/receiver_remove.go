package command

import (
	"github.com/spf13/cobra"

	"roost/appliance/client"
)

func receiverRemoveCommand() *cobra.Command {
	return receiverVerb("remove NAME", "Remove a receiver", (*client.Client).RemoveReceiver)
}
