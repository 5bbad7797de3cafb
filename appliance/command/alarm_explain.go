package command

import (
	"fmt"

	"github.com/spf13/cobra"

	"roost/appliance/cli"
	"roost/appliance/fault/catalogue"
)

func alarmExplainCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "explain ALARM",
		Short: "Explain a kind of alarm: what it means, and what to do",
		Long: "Explain a kind of alarm: what it means, and what to do. This needs no site; if yours answers, its own limits\n" +
			"and delays are shown.",
		Example:           "  roost alarm explain disk-failing",
		Args:              cli.Exact(1),
		ValidArgsFunction: cli.FirstArg(completeAlarmKinds),
	}
	format := cli.OutputFlag(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		if _, known := catalogue.Get(args[0]); !known {
			return cli.Usage(c, fmt.Errorf("cannot explain: %w", catalogue.Unknown(args[0])))
		}
		kind, _ := catalogue.Of(siteAlarms(c), args[0])
		if *format != "table" {
			return cli.Table{Value: kind}.Print(c.OutOrStdout(), *format)
		}
		_, err := fmt.Fprint(c.OutOrStdout(), kind.Explain())
		return err
	}
	return c
}
