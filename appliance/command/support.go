package command

import (
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"roost/appliance/command/support"
	"roost/images/durable"
)

// Support returns the verb that collects what somebody needs who helps with a site.
func Support() *cobra.Command {
	return &cobra.Command{
		Use:   "support [FILE]",
		Short: "Save all that somebody needs to help with the site to one archive, without secrets",
		Long: "Save all that somebody needs to help with the site to one archive: the records of the site, its\n" +
			"hosts, their hardware and configurations, updates, alarms, events, receivers, the audit record,\n" +
			"versions, and the journals of the last day. It also works without quorum.\n\n" +
			"Passwords, tokens and keys are left out, also of journals, where whatever looks random counts as\n" +
			"one. Names, addresses and serial numbers stay. What does not answer is missing, and listed in errors.txt.\n\n" +
			"Journals and receivers need the role operator.",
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

// saveSupport writes the archive under a temporary name until it is complete.
func saveSupport(c *cobra.Command, collector *support.Collector, path string) error {
	file, err := os.CreateTemp(filepath.Dir(path), filepath.Base(path)+".*.partial")
	if err != nil {
		return fmt.Errorf("cannot save archive: %w", err)
	}
	defer os.Remove(file.Name()) // it has its true name when all went well
	defer file.Close()
	missing, err := collector.Write(c.Context(), file)
	if err != nil {
		return err
	}
	if err := durable.Move(file.Name(), path); err != nil {
		return fmt.Errorf("cannot save archive: %w", err)
	}
	for _, what := range missing {
		fmt.Fprintln(c.ErrOrStderr(), "missing: "+what)
	}
	_, err = fmt.Fprintf(c.OutOrStdout(), "Saved %s. Look through it before you pass it on.\n", path)
	return err
}
