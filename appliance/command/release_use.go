package command

import (
	"fmt"

	"github.com/spf13/cobra"

	"roost/appliance/cli"
)

func releaseUseCommand() *cobra.Command {
	return &cobra.Command{
		Use:               "use NAME:VERSION|DIGEST",
		Short:             "Set the release that new machines install",
		Args:              cli.Exact(1),
		ValidArgsFunction: cli.FirstArg(completeReleases),
		RunE: func(c *cobra.Command, args []string) error {
			site, err := connect(c)
			if err != nil {
				return err
			}
			digest, err := findRelease(c, site, args[0])
			if err != nil {
				return err
			}
			if err := (releaseArg{ref: string(digest)}).checkInstall(c, site); err != nil {
				return err
			}
			before, err := site.Site(c.Context())
			if err != nil {
				return err
			}
			switch _, err = site.SetCurrent(c.Context(), digest); {
			case err != nil:
			case before.Current == digest:
				printUnchanged(c, "new machines already install "+args[0])
			default:
				fmt.Fprintf(c.ErrOrStderr(), "New machines now install %s.\n", args[0])
			}
			return err
		},
	}
}
