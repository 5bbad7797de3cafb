package command

import (
	"github.com/spf13/cobra"

	"roost/appliance/cli"
)

func releasePackagesCommand() *cobra.Command {
	c := &cobra.Command{
		Use:               "packages NAME:VERSION|DIGEST",
		Short:             "List the packages of a release in the site's depot",
		Example:           "  roost release packages edge:2.0.0",
		Args:              cli.Exact(1),
		ValidArgsFunction: cli.FirstArg(completeReleases),
	}
	format := cli.OutputFlag(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		site, err := connect(c)
		if err != nil {
			return err
		}
		defer site.Close()
		digest, err := findRelease(c, site, args[0])
		if err != nil {
			return err
		}
		packages, err := site.Packages(c.Context(), digest)
		if err != nil {
			return err
		}
		t := cli.Table{Head: []string{"PACKAGE", "VERSION", "SOURCE"}, Value: packages}
		for _, p := range packages {
			t.Rows = append(t.Rows, []string{p.Name, p.Version, p.Source})
		}
		return t.Print(c.OutOrStdout(), *format)
	}
	return c
}
