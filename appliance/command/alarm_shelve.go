package command

import (
	"context"
	"errors"
	"time"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/client"
)

func alarmShelveCommand() *cobra.Command {
	var mark api.Mark
	span := 8 * time.Hour
	c := alarmVerb("shelve ALARM", "Hide an alarm for a while",
		func(ctx context.Context, site *client.Client, alarm string) (*api.Alarm, error) {
			mark.Until = time.Now().Add(span)
			return site.Shelve(ctx, alarm, mark)
		})
	c.PreRunE = func(c *cobra.Command, _ []string) error {
		if span <= 0 || span > 30*24*time.Hour {
			return cli.Usage(c, errors.New("cannot shelve alarm: want a duration of at most 720h, for example --for 8h"))
		}
		return nil
	}
	c.Long = "Hide an alarm for a while, at most 30 days. It returns at once if it becomes critical, and still holds\n" +
		"back updates."
	c.Example = "  roost alarm shelve disk-worn --for 72h --note 'replaced at the next visit'"
	c.Flags().Var((*cli.Duration)(&span), "for", "how long, such as 8h or 2d")
	c.Flags().StringVar(&mark.Note, "note", "", "why")
	return c
}

func alarmUnshelveCommand() *cobra.Command {
	return alarmVerb("unshelve ALARM", "Show a shelved alarm again",
		func(ctx context.Context, site *client.Client, alarm string) (*api.Alarm, error) {
			return site.Unshelve(ctx, alarm)
		})
}
