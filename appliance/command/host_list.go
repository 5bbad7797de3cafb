package command

import (
	"context"
	"slices"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/client"
)

func hostListCommand() *cobra.Command {
	list := &cobra.Command{
		Use:     "list",
		Aliases: []string{"ls"},
		Short:   "List the site's hosts and discovered machines",
		Args:    cli.Exact(0),
	}
	format := cli.WideFlag(list)
	all := cli.AllSitesFlag(list)
	watch := list.Flags().BoolP("watch", "w", false, "print the list again after every change, until interrupted")
	list.MarkFlagsMutuallyExclusive("watch", cli.AllSites)
	list.RunE = func(c *cobra.Command, _ []string) error {
		if *all {
			return printAllSites(c, *format,
				hostTable, func(ctx context.Context, site *client.Client) ([]api.Host, error) {
					hosts, _, err := site.Hosts(ctx)
					return hosts, err
				})
		}
		own, site, err := connectWithContext(c)
		if err != nil {
			return err
		}
		stale := false
		site.OnStale(func() { stale = true })
		show := func() (int64, error) {
			hosts, revision, err := site.Hosts(c.Context())
			if err != nil {
				return 0, err
			}
			table := hostTable(hosts)
			if stale {
				warnStale(c.ErrOrStderr(), own.Site)
				table = withUnknownStates(table)
			}
			return revision, table.Print(c.OutOrStdout(), *format)
		}
		revision, err := show()
		if err != nil || !*watch {
			return err
		}
		return site.Watch(c.Context(), revision, []string{"host"}, func(api.Event) error {
			_, err := show()
			return err
		})
	}
	return list
}

// withUnknownStates replaces the states that heartbeats determine, which a controller without quorum cannot record.
func withUnknownStates(t cli.Table) cli.Table {
	for _, row := range t.Rows {
		for _, column := range []string{"STATE", "AVAILABILITY"} {
			row[slices.Index(t.Head, column)] = "unknown"
		}
	}
	return t
}
