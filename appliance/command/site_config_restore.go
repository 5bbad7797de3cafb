package command

import (
	"github.com/spf13/cobra"

	"roost/appliance/cli"
)

func siteConfigRestoreCommand() *cobra.Command {
	var dry bool
	c := &cobra.Command{
		Use:   "restore REVISION",
		Short: "Restore an earlier configuration of the site, after showing what changes",
		Long: "Restore an earlier configuration of the site, after showing what changes on which host. It becomes a new\n" +
			"revision. Hosts keep the values in which they differ from the site. roost site config history lists the\n" +
			"revisions that can be restored.",
		Args: cli.Exact(1),

		ValidArgsFunction: cli.FirstArg(completeRevisions),
	}
	c.Flags().BoolVarP(&dry, "dry-run", "n", false, "only show what would change and restart on which host")
	format := cli.OutputFlag(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		revision, err := parseRevision(c, args[0])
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
		if dry {
			return printPlan(c.OutOrStdout(), plan, *format)
		}
		if err := printPlan(c.ErrOrStderr(), plan, "table"); err != nil {
			return err
		}
		out, err := site.RestoreSite(c.Context(), revision)
		if err != nil {
			return err
		}
		return printReplaced(c, out, *format)
	}
	return c
}
