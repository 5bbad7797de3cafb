package command

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/command/jsonfile"
	"roost/appliance/fleet/charter"
	"roost/appliance/hub/hubclient"
	"roost/images/bytesize"
	"roost/images/filesystem"
)

func fleetBackupsCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "backups NAME",
		Short: "List or download the backups of a site",
		Long: "List the backups that the hub has of a site, or download one with --file. They are encrypted, and are " +
			"restored like any other backup of that site. Those of a removed site are kept for 30 days.",
		Example: "  roost fleet backups berlin-1\n  roost fleet backups berlin-1 --file berlin-1.backup",
		Args:    cli.Exact(1),
	}
	format := cli.OutputFlag(c)
	file := c.Flags().String("file", "", "download a backup to this new file")
	name := c.Flags().String("backup", "latest", "name of the backup to download")
	removed := c.Flags().Bool("removed", false, "use a removed site, although another one has its name now")
	c.RunE = withHub(func(c *cobra.Command, hub *hubclient.Client, args []string) error {
		s, err := findSite(c, hub, args[0], *removed)
		if err != nil {
			return err
		}
		if path := hubclient.SitePath(args[0]) + "/backups/" + url.PathEscape(*name); *file != "" {
			if s.State == api.SiteRemoved {
				path += removedQuery
			}
			return download(c, hub, path, *file)
		}
		t := cli.Table{
			Head: []string{"NAME", "ARRIVED", "SIZE", "CREATED"}, Value: append([]api.FleetBackup{}, s.Backups...),
		}
		for _, b := range s.Backups {
			created := "-"
			if !b.Created.IsZero() {
				created = b.Created.Local().Format("2006-01-02 15:04")
			}
			t.Rows = append(t.Rows, []string{b.Name, ago(b.Time), bytesize.Decimal(b.Size), created})
		}
		return t.Print(c.OutOrStdout(), *format)
	})
	return c
}

func download(c *cobra.Command, hub *hubclient.Client, path, file string) error {
	body, err := hub.Stream(c.Context(), http.MethodGet, path, nil)
	if err != nil {
		return err
	}
	defer body.Close()
	out, err := filesystem.OpenFile(file, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return fmt.Errorf("cannot download backup: %w", err)
	}
	_, err = io.Copy(out, body)
	if err = errors.Join(err, out.Sync(), out.Close()); err != nil {
		return errors.Join(fmt.Errorf("cannot download backup: %w", err), os.Remove(file))
	}
	return nil
}

func fleetImportCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "import FILE",
		Short: "Import the report of a site without a link",
		Long:  "Send the hub a file that roost site report has written. The hub verifies the site's signature.",
		Args:  cli.Exact(1),
	}
	format := cli.WideFlag(c)
	c.RunE = withHub(func(c *cobra.Command, hub *hubclient.Client, args []string) error {
		var report api.SignedReport
		if err := jsonfile.Read(args[0], &report); err != nil {
			return err
		}
		name := charter.Content[api.Admission](report.Documents.Admission).Name
		if name == "" {
			return fmt.Errorf("cannot import %s: it is not from roost site report", args[0])
		}
		var s api.FleetSite
		if err := hub.Do(c.Context(), http.MethodPost, hubclient.SitePath(name)+"/report", report, &s); err != nil {
			return err
		}
		return fleetSitesTable(s, s).Print(c.OutOrStdout(), *format)
	})
	return c
}

func siteReportCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "report FILE",
		Short: "Write a signed report for the hub",
		Long:  "Write the report of a site without a link to a new file, for roost fleet import.",
		Args:  cli.OutputArg(cli.Exact(1)),
		RunE: func(c *cobra.Command, args []string) error {
			site, err := connect(c)
			if err != nil {
				return err
			}
			report, err := site.SignedReport(c.Context())
			if err != nil {
				return err
			}
			text, _ := json.Marshal(report) // it was decoded from JSON
			return writeNew(args[0], text, 0o600)
		},
	}
}

func siteOrderCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "order FILE",
		Short: "Apply an order from a file",
		Long: "Apply an order that roost fleet apply --out has written, with the fleet's documents in it. The site " +
			"verifies it as if the hub had delivered it, and applies it at once. If it changes an application, send " +
			"the package with roost app push first, and follow the installation with roost app list.",
		Args: cli.Exact(1),
		RunE: func(c *cobra.Command, args []string) error {
			var documents api.FleetDocuments
			if err := jsonfile.Read(args[0], &documents); err != nil {
				return err
			}
			site, err := connect(c)
			if err != nil {
				return err
			}
			if _, err := site.ApplyOrder(c.Context(), &documents); err != nil {
				return err
			}
			_, err = fmt.Fprintln(c.OutOrStdout(), "The site has applied the order.")
			return err
		},
	}
}
