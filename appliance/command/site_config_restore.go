package command

import (
	"github.com/spf13/cobra"

	"roost/appliance/cli"
	"roost/appliance/spec"
)

func siteConfigRestoreCommand() *cobra.Command {
	var change siteChange
	c := &cobra.Command{
		Use:   "restore REVISION",
		Short: "Restore an earlier revision of the site configuration",
		Long: "Restore an earlier revision of the site configuration as a new revision. The command first shows the " +
			"changes for each host. Hosts keep their overrides, and SSH keys that were removed since stay removed. " +
			"Use roost site config history to list the available revisions.",
		Args: cli.Exact(1),

		ValidArgsFunction: cli.FirstArg(completeRevisions),
	}
	change.define(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		revision, err := parseRevision(c, args[0], "site config history")
		if err != nil {
			return err
		}
		site, err := connect(c)
		if err != nil {
			return err
		}
		defer site.Close()
		plan, err := site.PlanRestoreSite(c.Context(), revision)
		if err != nil {
			return err
		}
		return change.execute(plan, func() (*spec.SiteConfig, error) {
			return site.ApplyRestoreSite(c.Context(), revision, plan)
		})
	}
	return c
}
