//go:build linux

package command

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"roost/appliance/cli"
	"roost/appliance/hub/hubclient"
	"roost/appliance/trust"
)

// checkNotLinked returns a function that fails while the user's hub has the link of a site. It only warns if it cannot
// ask the hub, because the site's uplink may be lost with its controllers.
func checkNotLinked(c *cobra.Command, site *trust.SiteFile) func(context.Context) error {
	return func(ctx context.Context) error {
		name, err := linkedName(ctx, c, site)
		switch {
		case errors.Is(err, hubclient.ErrNoLogin):
			fmt.Fprintln(c.ErrOrStderr(), "If the site still runs in another network, stop now, and use --drill.")
		case err != nil:
			fmt.Fprintf(c.ErrOrStderr(), "Warning: cannot ask the hub whether the site still runs; if it does, stop "+
				"now, and use --drill: %s\n", cli.Printable(err.Error()))
		case name != "":
			return fmt.Errorf("cannot replace the controller of site %s: it is connected to the hub as %s, and would "+
				"be locked out. To test a backup, add --drill; otherwise power its controllers off permanently, "+
				"and wait until roost fleet sites lists it as silent", site.Name, cli.Printable(name))
		}
		return nil
	}
}
