package command

import (
	"fmt"
	"os"
	"time"

	"github.com/spf13/cobra"

	"roost/appliance/cli"
	"roost/appliance/command/support"
)

// Support returns the roost support command.
func Support() *cobra.Command {
	return &cobra.Command{
		Use:   "support [FILE]",
		Short: "Collect a support bundle",
		Long: "Collect a support bundle: one archive with the site's status, hosts, hardware inventories, " +
			"configurations, updates, alarms, events, receivers, audit log and versions, and the journals of the " +
			"last 24 hours. It also has Ceph's status, health, usage and OSDs, the descriptions and events of pods, " +
			"and the VMs with their operations. This command also works without quorum, and while a component is " +
			"down.\n\n" +
			"Pods are described without their annotations, commands, arguments and values of variables, and VMs " +
			"without their user data and metadata. " +
			"Passwords, tokens and keys are redacted. In journals, any string that looks random is redacted too. " +
			"Names, addresses and serial numbers are kept. Items that could not be collected are listed in " +
			"errors.txt.\n\n" +
			"Collecting journals, receivers, Ceph and pods requires the operator role.",
		Args:    cli.OutputArg(cobra.MaximumNArgs(1)),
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

// saveSupport writes the bundle, and lists what is missing from it.
func saveSupport(c *cobra.Command, collector *support.Collector, path string) error {
	var missing []string
	err := support.Output().Write(path, 0o600, func(file *os.File) (err error) {
		missing, err = collector.Write(c.Context(), file)
		return err
	})
	if err != nil {
		return fmt.Errorf("cannot save archive: %w", err)
	}
	for _, item := range missing {
		fmt.Fprintln(c.ErrOrStderr(), "missing: "+item)
	}
	_, err = fmt.Fprintf(c.OutOrStdout(), "Saved %s. Review its contents before you share it.\n", path)
	return err
}
