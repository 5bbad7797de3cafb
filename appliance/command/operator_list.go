package command

import (
	"context"
	"strings"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/client"
)

func operatorListCommand() *cobra.Command {
	list := &cobra.Command{
		Use:     "list",
		Aliases: []string{"ls"},
		Short:   "List the site's operators with their roles and end dates",
		Args:    cli.Exact(0),
	}
	format := cli.OutputFlag(list)
	var rootKey string
	defineRootKey(list, &rootKey)
	all := cli.AllSitesFlag(list)
	list.MarkFlagsMutuallyExclusive("root-key", cli.AllSites)
	list.RunE = func(c *cobra.Command, _ []string) error {
		if *all {
			read := func(ctx context.Context, site *client.Client) ([]api.Operator, error) {
				return site.Operators(ctx)
			}
			return printAllSites(c, *format, operatorTable, read)
		}
		_, site, err := connectAsAdmin(c, rootKey)
		if err != nil {
			return err
		}
		defer site.Close()
		operators, err := site.Operators(c.Context())
		if err != nil {
			return err
		}
		warnOfLostVMs(c, site, operators)
		return operatorTable(operators).Print(c.OutOrStdout(), *format)
	}
	return list
}

func operatorTable(operators []api.Operator) cli.Table {
	t := cli.Table{Head: []string{"NAME", "ROLE", "KEY", "ADDED", "BY", "VMS", "UNTIL"}, Value: operators}
	for _, o := range operators {
		t.Rows = append(t.Rows, []string{
			o.Name, o.Role, short(o.Fingerprint.Hex()), day(o.Added), dash(o.By),
			dash(strings.Join(namesOfVMs(o.VMs), ",")), endDateCell(o.Until, o.Ended),
		})
	}
	return t
}
