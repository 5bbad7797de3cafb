package command

import (
	"github.com/spf13/cobra"

	"roost/appliance/client"
)

func receiverTestCommand() *cobra.Command {
	c := receiverVerb("test NAME", "Send a test notification to a receiver",
		(*client.Client).TestReceiver)
	c.Long = "Send a test notification to a receiver and report whether it was accepted. The site's active controller " +
		"sends the notification."
	return c
}
