package command

import (
	"github.com/spf13/cobra"

	"roost/appliance/client"
)

func receiverTestCommand() *cobra.Command {
	c := receiverVerb("test NAME", "Send a message to a receiver now, and tell whether it was accepted",
		(*client.Client).TestReceiver)
	c.Long = "Send a message to a receiver now, and tell whether it was accepted. The site's active controller sends it."
	return c
}
