package command

import (
	"fmt"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/images/bytesize"
)

func releasePruneCommand() *cobra.Command {
	var want api.Prune
	c := &cobra.Command{
		Use:   "prune",
		Short: "Delete unused releases from the site's depot",
		Long: "Delete unused releases from the site's depot. The command keeps releases that a host runs, can fall " +
			"back to or is being updated to, the newest releases of each name, and all releases that were pushed " +
			"in the last 24 hours. The controller also prunes the depot daily.",
		Args: cli.Exact(0),
	}
	c.Flags().IntVar(&want.Keep, "keep", 3, "number of newest releases of each name to keep, even if unused")
	c.Flags().BoolVarP(&want.DryRun, "dry-run", "n", false, "only list what would be deleted")
	format := cli.WideFlag(c)
	c.RunE = func(c *cobra.Command, _ []string) error {
		if want.Keep < 1 {
			return cli.Usage(c, fmt.Errorf("cannot prune releases: --keep %d, want 1 or more", want.Keep))
		}
		site, err := connect(c)
		if err != nil {
			return err
		}
		done, err := site.PruneReleases(c.Context(), want)
		if err != nil {
			return err
		}
		t := cli.Table{Head: []string{"NAME", "VERSION", "SIZE", "DIGEST"}, Wide: []string{"DIGEST"}, Value: done}
		for _, r := range done.Removed {
			t.Rows = append(t.Rows, []string{r.Name, string(r.Version), bytesize.Decimal(r.Size), string(r.Digest)})
		}
		return t.Print(c.OutOrStdout(), *format)
	}
	return c
}
