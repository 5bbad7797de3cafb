package command

import (
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/command/display"
	"roost/appliance/command/fleetplan"
	"roost/appliance/hub/hubclient"
)

func fleetApplyCommand() *cobra.Command {
	var plan fleetplan.Plan
	var dryRun bool
	c := &cobra.Command{
		Use:   "apply DIR",
		Short: "Configure the sites from a directory",
		Long: "Merge fleet.yaml, groups/GROUP.yaml and sites/NAME.yaml for each site, show how the result differs " +
			"from the site's last order, sign an order for each site that changes, and start a campaign. " +
			"Each connected site validates its order, and adds the values that it would lose and its warnings. " +
			"An unfinished campaign that has another order for one of these sites runs until the hub has all new " +
			"orders, and is then replaced in one step. If the files can be read but not applied, it is only " +
			"paused.\n\n" +
			"An order owns the fields that it names, and the site keeps the others. A site that has changed an " +
			"owned field is skipped, unless you use --overwrite; the command fails if that withholds a change.\n\n" +
			"An order that changes an application waits for the site's update window, after the site has copied its " +
			"package from the hub. The site rolls the entire order back if the application fails. To remove an " +
			"application, write null as its entry.",
		Example: "  roost fleet apply fleet --dry-run\n  roost fleet apply fleet --select group=shops --wait",
		Args:    cli.Exact(1),
	}
	f := c.Flags()
	options := defineCampaign(c)
	selector := selectFlag(c)
	f.BoolVar(&dryRun, "dry-run", false, "only show the changes")
	f.BoolVar(&plan.Yes, "yes", false, "do not ask for confirmation")
	f.BoolVar(&plan.Overwrite, "overwrite", false, "also configure sites that have drifted, and discard their changes")
	f.BoolVar(&plan.Now, "now", false, "change applications without waiting for the sites' update windows")
	f.BoolVar(&plan.SkipChecks, "skip-validation", false,
		"leave validation to the sites when they get their orders, as for files that refer to settings which they "+
			"do not own")
	f.StringVar(&plan.Out, "out", "", "write the orders to this directory for roost site order, and start no campaign")
	c.RunE = withHub(func(c *cobra.Command, hub *hubclient.Client, args []string) error {
		if err := plan.Compute(c, hub, args[0], *selector); err != nil {
			return err
		}
		if dryRun {
			return errors.Join(plan.Print(c.OutOrStdout(), *options.format), plan.Deferred)
		}
		for plan.AbortsFirst() {
			if err := plan.Abort(c, hub, planWriter(c, options)); err != nil {
				return err
			}
			// Only the sites that have begun have the order of an aborted campaign.
			if err := plan.Compute(c, hub, args[0], *selector); err != nil {
				return err
			}
		}
		if plan.Deferred != nil && len(plan.Contradicted()) == 0 {
			return plan.Deferred
		}
		if err := deliverPlan(c, hub, &plan, *selector, options); err != nil || len(plan.Withheld) == 0 {
			return err
		}
		return fmt.Errorf("cannot configure %s, because of drift; undo it, or use --overwrite",
			display.SomeNames(plan.Withheld))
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
	c *cobra.Command, hub *hubclient.Client, plan *fleetplan.Plan, selector string, options *campaignFlags,
) error {
	if err := plan.Print(planWriter(c, options), "table"); err != nil {
		return err
	}
	if plan.Deferred != nil {
		return plan.OfferPause(c, hub, plan.Deferred)
	}
	running, err := plan.Delivering(c.Context(), hub)
	if err != nil {
		return plan.OfferPause(c, hub, err)
	}
	if len(plan.Orders) == 0 {
		return awaitCampaigns(c, hub, running, options)
	}
	if err := cli.Confirm(c, plan.Yes, plan.Question()); err != nil {
		return err
	}
	if plan.Out != "" {
		return plan.Write(hub)
	}
	result, err := plan.Start(c.Context(), hub, api.UploadStart{Select: selector, CampaignOptions: options.values()})
	if err != nil {
		return plan.Pause(c.Context(), hub, err)
	}
	for _, id := range result.Aborted {
		fmt.Fprintf(planWriter(c, options), "Aborted campaign %s.\n", cli.Printable(id))
	}
	if result.Campaign == nil {
		fmt.Fprintln(planWriter(c, options), "No site needs an order.")
		return awaitCampaigns(c, hub, running, options)
	}
	return awaitCampaign(c, hub, result.Campaign, options.wait, *options.format)
}

func awaitCampaigns(c *cobra.Command, hub *hubclient.Client, campaigns []api.Campaign, options *campaignFlags) error {
	var errs []error
	for _, campaign := range campaigns {
		errs = append(errs, awaitCampaign(c, hub, &campaign, options.wait, *options.format))
	}
	return errors.Join(errs...)
}
