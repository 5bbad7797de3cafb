package command

import (
	"context"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/client"
)

func alarmAcknowledgeCommand() *cobra.Command {
	var mark api.Mark
	c := alarmVerb("acknowledge ALARM", "Tell others that you are working on an alarm",
		func(ctx context.Context, site *client.Client, alarm string) (*api.Alarm, error) {
			return site.Acknowledge(ctx, alarm, mark)
		})
	c.Long = "Tell others that you are working on an alarm. It stays in the list with your name, until it is over, gets\n" +
		"worse, or is raised again. ALARM is an id, a kind or the name of a custom alarm; worker-0/leak names its host."
	c.Example = "  roost alarm acknowledge disk-failing --note 'the new disk comes on Monday'"
	c.Flags().StringVar(&mark.Note, "note", "", "what you do about it")
	return c
}
