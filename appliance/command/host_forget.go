package command

import (
	"fmt"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/client"
)

func hostForgetCommand() *cobra.Command {
	const summary = "Remove a host from the site and revoke its access"
	return hostVerb("forget HOST", summary,
		func(c *cobra.Command, site *client.Client, host string) (*api.Host, error) {
			if err := site.Forget(c.Context(), host); err != nil {
				return nil, err
			}
			fmt.Fprintf(c.ErrOrStderr(),
				"Host %s was removed from the site. To add it again, boot it from the network and approve it.\n", host)
			return nil, nil
		})
}
