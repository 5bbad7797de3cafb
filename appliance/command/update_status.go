package command

import (
	"context"
	"errors"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/client"
)

func updateStatusCommand() *cobra.Command {
	status := &cobra.Command{
		Use:   "status [UPDATE]",
		Short: "Show the progress of an update (default: the newest)",
		Args:  cobra.MaximumNArgs(1),
	}
	format := cli.WideFlag(status)
	var wait cli.Wait
	wait.Define(status, "wait until the update is done or paused, and fail if a host was not updated")
	all := cli.AllSitesFlag(status)
	status.MarkFlagsMutuallyExclusive("wait", cli.AllSites)
	status.RunE = func(c *cobra.Command, args []string) error {
		if *all && len(args) > 0 {
			return cli.Usage(c, errors.New("want an update or --all-sites, not both: each site has its own updates"))
		}
		if *all {
			return printAllSites(c, *format, newestTable, newestUpdate)
		}
		site, err := connect(c)
		if err != nil {
			return err
		}
		u, err := fetchUpdate(c, &wait, site, append(args, "latest")[0])
		if err != nil {
			return err
		}
		return showUpdate(c, &wait, site, u, *format)
	}
	return status
}

// newestUpdate returns the site's newest update, or an empty list if it has none.
func newestUpdate(ctx context.Context, site *client.Client) ([]*api.Update, error) {
	u, err := site.Update(ctx, "latest")
	switch {
	case api.NotFound.In(err):
		return nil, nil
	case err != nil:
		return nil, err
	}
	return []*api.Update{u}, nil
}

func newestTable(updates []*api.Update) cli.Table {
	t := updateTable(&api.Update{})
	for _, u := range updates {
		t.Rows = append(t.Rows, updateTable(u).Rows...)
	}
	return t
}
