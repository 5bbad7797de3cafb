package command

import (
	"net/url"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/hub/hubclient"
	"roost/images/bytesize"
)

func hubBackupsCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "backups",
		Short: "List or download the hub's daily backups",
		Long: "List the backups that the hub has made of itself, or download one with --file. They are encrypted for " +
			"the fleet key, and roost hub restore reads them.",
		Example: "  roost hub backups\n  roost hub backups --file hub.backup",
		Args:    cli.Exact(0),
	}
	format := cli.OutputFlag(c)
	file := c.Flags().String("file", "", "download a backup to this new file")
	name := c.Flags().String("backup", "latest", "name of the backup to download")
	c.RunE = withHub(func(c *cobra.Command, hub *hubclient.Client, _ []string) error {
		if *file != "" {
			return download(c, hub, "/v1/backups/"+url.PathEscape(*name), *file)
		}
		backups, err := hubclient.List[api.FleetBackup](c.Context(), hub, "/v1/backups", nil)
		if err != nil {
			return err
		}
		t := cli.Table{Head: []string{"NAME", "CREATED", "SIZE"}, Value: backups}
		for _, b := range backups {
			t.Rows = append(t.Rows, []string{b.Name, ago(b.Time), bytesize.Decimal(b.Size)})
		}
		return t.Print(c.OutOrStdout(), *format)
	})
	return c
}
