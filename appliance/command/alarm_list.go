package command

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/client"
	"roost/appliance/command/follow"
)

const entityHelp = "show only this entity and its parts, such as openstack/machine/UUID or kubernetes/pod/NAMESPACE"

func alarmListCommand() *cobra.Command {
	c := &cobra.Command{
		Use:     "list",
		Aliases: []string{"ls"},
		Short:   "List active alarms, most severe first, with the next step for each",
		Long: "List active alarms, most severe first, with the next step for each. Shelved alarms are hidden, and " +
			"so are alarms that another alarm causes, such as those of an offline host. Use --all to show them.",
		Example: "  roost alarm list\n  roost alarm list --all -o wide\n  roost alarm list --watch",
		Args:    cli.Exact(0),
	}
	format := cli.WideFlag(c)
	everywhere := cli.AllSitesFlag(c)
	all := c.Flags().Bool("all", false,
		"include hidden and pending alarms, and alarms that cleared in the last 24 hours")
	entity := c.Flags().String("entity", "", entityHelp)
	watch := c.Flags().BoolP("watch", "w", false, "print the list again after every change, until interrupted")
	c.MarkFlagsMutuallyExclusive("watch", cli.AllSites)
	c.RunE = func(c *cobra.Command, _ []string) error {
		if *everywhere {
			table := func(alarms []api.Alarm) cli.Table { return alarmTable(alarms, time.Now()) }
			read := func(ctx context.Context, site *client.Client) ([]api.Alarm, error) {
				alarms, _, err := site.AlarmsOn(ctx, *entity, *all)
				return alarms, err
			}
			return printAllSites(c, *format, table, read)
		}
		site, err := connect(c)
		if err != nil {
			return err
		}
		return alarmListing(c, site, *entity, *all, *format).run(c, *watch)
	}
	return c
}

func alarmListing(c *cobra.Command, site *client.Client, entity string, all bool, format string) listing[[]api.Alarm] {
	return listing[[]api.Alarm]{
		changes: &follow.Watch{Site: site, Kind: "alarm"},
		read:    func(ctx context.Context) ([]api.Alarm, int64, error) { return site.AlarmsOn(ctx, entity, all) },
		size:    func(alarms []api.Alarm) int { return len(alarms) },
		print: func(alarms []api.Alarm) error {
			if len(alarms) == 0 && isTable(format) {
				_, err := fmt.Fprintln(c.OutOrStdout(), "No active alarms.")
				return err
			}
			return alarmTable(alarms, time.Now()).Print(c.OutOrStdout(), format)
		},
		equal: func(a, b []api.Alarm) bool {
			now := time.Now() // gives an alarm the same age in both tables
			return printAlike(alarmTable(a, now), alarmTable(b, now), format)
		},
	}
}
