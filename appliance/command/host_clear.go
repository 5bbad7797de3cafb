package command

import (
	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/client"
)

func hostClearCommand() *cobra.Command {
	var release string
	const what = "Allow a host to retry a release that failed on it"
	clear := hostVerb("clear HOST", what, func(c *cobra.Command, site *client.Client, host string) (*api.Host, error) {
		digest, err := findRelease(c, site, release)
		if err != nil {
			return nil, err
		}
		return site.Clear(c.Context(), host, digest)
	})
	clear.Flags().StringVar(&release, "release", "", "NAME:VERSION or digest; every failed release when empty")
	cli.Offer(clear, "release", completeReleases)
	return clear
}
