package command

import (
	"context"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/client"
)

func alarmAcknowledgeCommand() *cobra.Command {
	var mark api.Annotation
	c := alarmVerb("acknowledge ALARM", "Acknowledge an alarm, to show that you are working on it",
		func(ctx context.Context, site *client.Client, alarm string) (*api.Alarm, error) {
			return site.Acknowledge(ctx, alarm, mark)
		})
	c.Long = "Acknowledge an alarm, to show that you are working on it. The alarm stays in the list, marked with your " +
		"name, until it clears, becomes more severe or is raised again.\n\n" +
		"ALARM is an ID, a kind or the name of a custom alarm. Prefix the name with a host to select that host's " +
		"alarm, as in worker-0/leak."
	c.Example = "  roost alarm acknowledge disk-failing --note 'new disk arrives on Monday'"
	c.Flags().StringVar(&mark.Note, "note", "", "note for other operators")
	return c
}
