package command

import (
	"fmt"
	"os"
	"time"

	"github.com/spf13/cobra"

	"roost/appliance/cli"
	"roost/appliance/client"
)

func siteForgetCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "forget SITE",
		Short: "Remove a site's context from this computer",
		Long: "Remove a site's context from this computer. The site itself is not contacted and does not change. " +
			"The context file is renamed, not deleted, because it may contain the only key to the site.",
		Args:              cli.Exact(1),
		ValidArgsFunction: cli.FirstArg(CompleteSite),
		RunE: func(c *cobra.Command, args []string) error {
			_, path, err := client.Load(args[0])
			if err != nil {
				return err
			}
			kept, err := moveAside(path, time.Now())
			if err != nil {
				return err
			}
			fmt.Fprintf(c.ErrOrStderr(), "Site %s was removed from the list. "+
				"Your certificate and key for it are kept in %s.\n", args[0], kept)
			return nil
		},
	}
}

// moveAside renames a file or directory with a timestamp suffix, and returns its new path.
func moveAside(path string, now time.Time) (string, error) {
	kept := path + ".old-" + now.UTC().Format("20060102-150405.000")
	return kept, os.Rename(path, kept)
}
