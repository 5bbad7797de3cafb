package command

import (
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/client"
)

func hostShowCommand() *cobra.Command {
	show := &cobra.Command{
		Use:               "show HOST",
		Short:             "Show a host's hardware, software and failures in detail",
		Args:              cli.Exact(1),
		ValidArgsFunction: cli.FirstArg(completeHosts),
	}
	format := cli.OutputFlag(show)
	all := cli.AllSitesFlag(show)
	show.RunE = func(c *cobra.Command, args []string) error {
		if *format == "table" { // the full record does not fit into a table
			*format = "yaml"
		}
		if *all {
			return findHost(c, args[0], *format)
		}
		site, err := connect(c)
		if err != nil {
			return err
		}
		value, err := readHostDetails(c.Context(), site, args[0])
		if err != nil {
			return err
		}
		return cli.Table{Value: value}.Print(c.OutOrStdout(), *format)
	}
	return show
}

// hostDetails is a host with its hardware inventory.
type hostDetails struct {
	*api.Host
	Logs      string         `json:"logs,omitempty"` // command that shows why the host is unhealthy
	Inventory *api.Inventory `json:"inventory"`

	Links []api.LinkStatus `json:"links,omitempty"`
}

func readHostDetails(ctx context.Context, site *client.Client, name string) (*hostDetails, error) {
	h, err := site.Host(ctx, name)
	if err != nil {
		return nil, err
	}
	inventory, err := site.Inventory(ctx, name)
	details := &hostDetails{Host: h, Logs: logsHint(h), Inventory: inventory}
	if err == nil && len(inventory.Links) > 0 {
		details.Links, err = site.Links(ctx, name)
		inventory.Links = nil
	}
	return details, err
}

// findHost prints the hosts with the given name from all sites, and skips sites that have none.
func findHost(c *cobra.Command, name, format string) error {
	found, err := queryAllSites(c, func(ctx context.Context, site *client.Client) ([]*hostDetails, error) {
		h, err := readHostDetails(ctx, site, name)
		switch {
		case api.NotFound.In(err) && h == nil:
			return nil, nil
		case err != nil:
			return nil, err
		}
		return []*hostDetails{h}, nil
	})
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(found, func(a siteResult[*hostDetails]) bool { return a.err != nil || len(a.items) > 0 }) {
		return fmt.Errorf("cannot find host %q at any of %d sites", name, len(found))
	}
	return found.print(c, format, func([]*hostDetails) cli.Table { return cli.Table{} })
}
