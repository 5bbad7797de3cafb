package command

import (
	"context"
	"strings"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/client"
)

func siteShowCommand() *cobra.Command {
	c := &cobra.Command{Use: "show", Short: "Show the site's name, controllers and current release", Args: cli.Exact(0)}
	format := cli.OutputFlag(c)
	all := cli.AllSitesFlag(c)
	c.RunE = func(c *cobra.Command, _ []string) error {
		if *all {
			return printAllSites(c, *format, siteTable, readSite)
		}
		site, err := connect(c)
		if err != nil {
			return err
		}
		record, err := readSite(c.Context(), site)
		if err != nil {
			return err
		}
		t := siteTable(record)
		t.Value = record[0]
		return t.Print(c.OutOrStdout(), *format)
	}
	return c
}

// siteView is a site with the name and version of its current release.
type siteView struct {
	*api.Site
	current string
}

func readSite(ctx context.Context, site *client.Client) ([]siteView, error) {
	record, err := site.Site(ctx)
	if err != nil {
		return nil, err
	}
	shown := siteView{record, dash(short(record.Current.Hex()))}
	releases, _ := site.Releases(ctx) // on error, the digest is shown instead
	for _, r := range releases {
		if r.Digest == record.Current {
			shown.current = r.Name + " " + string(r.Version)
		}
	}
	return []siteView{shown}, nil
}

func siteTable(sites []siteView) cli.Table {
	t := cli.Table{Head: []string{"NAME", "ID", "CONTROLLERS", "CURRENT RELEASE"}}
	for _, s := range sites {
		t.Rows = append(t.Rows, []string{s.Name, short(s.ID), strings.Join(s.Controllers, " "), s.current})
	}
	return t
}
