package command

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/client"
)

func updateListCommand() *cobra.Command {
	c := &cobra.Command{
		Use:     "list",
		Aliases: []string{"ls"},
		Short:   "List the site's last 50 updates, newest first",
		Args:    cli.Exact(0),
	}
	format := cli.WideFlag(c)
	all := cli.AllSitesFlag(c)
	c.RunE = func(c *cobra.Command, _ []string) error {
		if *all {
			return printAllSites(c, *format,
				updatesTable, func(ctx context.Context, site *client.Client) ([]api.Update, error) {
					updates, _, err := site.Updates(ctx)
					return updates, err
				})
		}
		site, err := connect(c)
		if err != nil {
			return err
		}
		updates, _, err := site.Updates(c.Context())
		if err != nil {
			return err
		}
		return updatesTable(updates).Print(c.OutOrStdout(), *format)
	}
	return c
}

func updatesTable(updates []api.Update) cli.Table {
	slices.SortFunc(updates, func(a, b api.Update) int { return strings.Compare(b.ID, a.ID) })
	t := cli.Table{
		Head:  []string{"UPDATE", "RELEASE", "STATE", "HOSTS", "STARTED", "BY", "REASON"},
		Wide:  []string{"BY"},
		Value: updates,
	}
	for _, u := range updates {
		done := 0
		for _, h := range u.Hosts {
			if h.State == "done" {
				done++
			}
		}
		t.Rows = append(
			t.Rows,
			[]string{
				u.ID,
				u.Title(),
				updateState(&u),
				fmt.Sprintf("%d/%d", done, len(u.Hosts)),
				u.Started.Local().Format("2006-01-02 15:04"),
				dash(u.By),
				dash(u.Reason),
			},
		)
	}
	return t
}
