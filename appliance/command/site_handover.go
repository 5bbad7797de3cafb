package command

import (
	"fmt"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
)

func siteHandoverCommand() *cobra.Command {
	var check bool
	const summary = "Switch over to another controller"
	handover := &cobra.Command{
		Use:        "handover [HOST]",
		Short:      summary,
		SuggestFor: []string{"failover", "switchover"},
		Long: summary + ": make HOST the active controller, or let the site choose one. The active controller makes all " +
			"changes to the site and serves new machines. If it fails, a standby controller takes over " +
			"automatically. Hand over before you power off the active controller or remove it from the site.",
		Example:           "  roost site handover\n  roost site handover controller-1 --check",
		Args:              cli.AtMostOne,
		ValidArgsFunction: cli.FirstArg(completeHosts),
	}
	handover.Flags().BoolVar(&check, "check", false, "only check whether the other controller can take over now")
	handover.RunE = func(c *cobra.Command, args []string) error {
		site, err := connect(c)
		if err != nil {
			return err
		}
		defer site.Close()
		want := api.Handover{Check: check}
		if len(args) > 0 {
			want.Host = args[0]
		}
		done, err := site.Handover(c.Context(), want)
		if err != nil {
			return err
		}
		switch {
		case done.Host == done.From:
			fmt.Fprintf(c.OutOrStdout(), "Nothing changed: controller %s is already active.\n", done.Host)
		case check:
			fmt.Fprintf(c.OutOrStdout(), "Controller %s can take over from %s.\n", done.Host, done.From)
		default:
			fmt.Fprintf(c.OutOrStdout(), "Controller %s has taken over from %s.\n", done.Host, done.From)
		}
		return nil
	}
	return handover
}
