package command

import (
	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/client"
)

func hostClearCommand() *cobra.Command {
	var release string
	const summary = "Allow a host to retry a release that failed on it"
	clear := hostVerb("clear HOST", summary,
		func(c *cobra.Command, site *client.Client, host string) (*api.Host, error) {
			digest, err := findRelease(c, site, release)
			if err != nil {
				return nil, err
			}
			return site.Clear(c.Context(), host, digest)
		})
	clear.Flags().StringVar(&release, "release", "",
		"release to allow: NAME:VERSION or digest (default: all failed releases)")
	cli.Offer(clear, "release", completeReleases)
	return clear
}
