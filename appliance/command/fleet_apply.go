package command

import (
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"roost/appliance/cli"
	"roost/appliance/command/display"
	"roost/appliance/command/fleetplan"
	"roost/appliance/hub/hubclient"
)

func fleetApplyCommand() *cobra.Command {
	var a fleetplan.Plan
	var dryRun bool
	c := &cobra.Command{
		Use:   "apply DIR",
		Short: "Configure the sites from a directory",
		Long: "Merge fleet.yaml, groups/GROUP.yaml and sites/NAME.yaml for each site, show how the result differs " +
			"from the site's last order, sign an order for each site that changes, and start a campaign. " +
			"Each connected site validates its order, and adds the values that it would lose and its warnings. " +
			"An unfinished campaign that has another order for one of these sites is aborted first.\n\n" +
			"An order owns the fields that it names, and the site keeps the others. A site that has changed an " +
			"owned field is skipped, unless you use --overwrite; the command fails if that withholds a change.",
		Example: "  roost fleet apply fleet --dry-run\n  roost fleet apply fleet --select group=shops --wait",
		Args:    cli.Exact(1),
	}
	f, options, selector := c.Flags(), defineCampaign(c), selectFlag(c)
	f.BoolVar(&dryRun, "dry-run", false, "only show the changes")
	f.BoolVar(&a.Yes, "yes", false, "do not ask for confirmation")
	f.BoolVar(&a.Overwrite, "overwrite", false, "also configure sites that have drifted, and discard their changes")
	f.BoolVar(&a.SkipChecks, "skip-validation", false,
		"leave validation to the sites when they get their orders, as for files that refer to settings which they "+
			"do not own")
	f.StringVar(&a.Out, "out", "", "write the orders to this directory for roost site order, and start no campaign")
	c.RunE = withHub(func(c *cobra.Command, hub *hubclient.Client, args []string) error {
		if err := a.Compute(c, hub, args[0], *selector); err != nil {
			return err
		}
		if dryRun {
			return errors.Join(a.Print(c.OutOrStdout(), *options.format), a.Deferred)
		}
		for aborted := a.Contradicted(); len(aborted) > 0; aborted = a.Contradicted() {
			if err := a.Abort(c, hub, planWriter(c, options), aborted); err != nil {
				return err
			}
			if err := a.Compute(c, hub, args[0], *selector); err != nil { // only the sites that have begun have its order
				return err
			}
		}
		if a.Deferred != nil {
			return a.Deferred
		}
		if err := deliverPlan(c, hub, &a, *selector, options); err != nil || len(a.Withheld) == 0 {
			return err
		}
		return fmt.Errorf("cannot configure %s, because of drift; undo it, or use --overwrite", display.SomeNames(a.Withheld))
	})
	return c
}

// planWriter returns where the plan goes. With another format than the table, the output is the campaign.
func planWriter(c *cobra.Command, options *campaignFlags) io.Writer {
	if *options.format != "table" {
		return c.ErrOrStderr()
	}
	return c.OutOrStdout()
}

// deliverPlan starts the campaign for the orders of a plan, or follows those that have them already.
func deliverPlan(
	c *cobra.Command, hub *hubclient.Client, a *fleetplan.Plan, selector string, options *campaignFlags,
) error {
	if err := a.Print(planWriter(c, options), "table"); err != nil {
		return err
	}
	running, err := a.Delivering(c, hub)
	if err != nil {
		return err
	}
	if len(a.Orders) == 0 {
		for _, campaign := range running {
			err = errors.Join(err, awaitCampaign(c, hub, &campaign, options.wait, *options.format))
		}
		return err
	}
	if err := cli.Confirm(c, a.Yes, fmt.Sprintf("Sign orders for %d sites?", len(a.Orders))); err != nil {
		return err
	}
	request, err := a.Sign(hub)
	if err != nil || a.Out != "" {
		return err
	}
	request.Select = selector
	return options.start(c, hub, request)
}
