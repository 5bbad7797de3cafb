package command

import (
	"fmt"

	"github.com/spf13/cobra"

	"roost/appliance/api/catalogue"
	"roost/appliance/cli"
)

func alarmExplainCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "explain ALARM",
		Short: "Explain an alarm kind and its remedy",
		Long: "Explain an alarm kind and its remedy. This command works without a site. If your site is reachable, " +
			"its thresholds and delays are shown instead of the defaults.",
		Example:           "  roost alarm explain disk-failing",
		Args:              cli.Exact(1),
		ValidArgsFunction: cli.FirstArg(completeAlarmKinds),
	}
	format := cli.OutputFlag(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		if _, known := catalogue.Get(args[0]); !known {
			return cli.Usage(c, fmt.Errorf("cannot explain alarm: %w", catalogue.Unknown(args[0])))
		}
		kind, _ := catalogue.Of(siteAlarms(c), args[0])
		if *format != "table" {
			return cli.Table{Value: kind}.Print(c.OutOrStdout(), *format)
		}
		text := kind.Explain()
		if kind.Retired {
			text = "This release of Roost no longer raises this alarm; an earlier release can.\n\n" + text
		}
		_, err := fmt.Fprint(c.OutOrStdout(), text)
		return err
	}
	return c
}
