package command

import (
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"roost/appliance/command/support"
	"roost/images/durable"
	"roost/images/filesystem"
)

// Support returns the roost support command.
func Support() *cobra.Command {
	return &cobra.Command{
		Use:   "support [FILE]",
		Short: "Collect a support bundle",
		Long: "Collect a support bundle: one archive with the site's status, hosts, hardware inventories, " +
			"configurations, updates, alarms, events, receivers, audit log and versions, and the journals of the " +
			"last 24 hours. This command also works without quorum.\n\n" +
			"Passwords, tokens and keys are redacted. In journals, any string that looks random is redacted too. " +
			"Names, addresses and serial numbers are kept. Items that could not be collected are listed in " +
			"errors.txt.\n\n" +
			"Collecting journals and receivers requires the operator role.",
		Args:    cobra.MaximumNArgs(1),
		Example: "  roost support\n  roost support /tmp/mysite.tar.gz",
		RunE: func(c *cobra.Command, args []string) error {
			own, site, err := connectWithContext(c)
			if err != nil {
				return err
			}
			defer site.Close()
			path := fmt.Sprintf("roost-support-%s-%s.tar.gz", own.Site, time.Now().Format("20060102-1504"))
			if len(args) > 0 {
				path = args[0]
			}
			return saveSupport(c, &support.Collector{Site: site, Now: time.Now}, path)
		},
	}
}

// saveSupport writes the bundle to a temporary file and renames it to path when it is complete.
func saveSupport(c *cobra.Command, collector *support.Collector, path string) error {
	file, err := filesystem.CreateTemp(filepath.Dir(path), filepath.Base(path)+".*.partial")
	if err != nil {
		return fmt.Errorf("cannot save archive: %w", err)
	}
	defer os.Remove(file.Name()) // no effect after a successful rename
	defer file.Close()
	missing, err := collector.Write(c.Context(), file)
	if err != nil {
		return err
	}
	if err := durable.Move(file.Name(), path); err != nil {
		return fmt.Errorf("cannot save archive: %w", err)
	}
	for _, item := range missing {
		fmt.Fprintln(c.ErrOrStderr(), "missing: "+item)
	}
	_, err = fmt.Fprintf(c.OutOrStdout(), "Saved %s. Review its contents before you share it.\n", path)
	return err
}
