package command

import (
	"context"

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
		site, err := connect(c)
		if err != nil {
			return err
		}
		show := func() (int64, error) {
			hosts, revision, err := site.Hosts(c.Context())
			if err != nil {
				return 0, err
			}
			return revision, hostTable(hosts).Print(c.OutOrStdout(), *format)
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
