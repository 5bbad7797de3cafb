package command

import (
	"slices"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/client"
	"roost/images"
)

func hostClearCommand() *cobra.Command {
	var release string
	const summary = "Allow a host to retry a release or boot loader that failed on it"
	clear := hostVerb("clear HOST", summary,
		func(c *cobra.Command, site *client.Client, host string) (*api.Host, error) {
			digest, err := findRelease(c, site, release)
			if err != nil {
				return nil, err
			}
			before, err := site.Host(c.Context(), host)
			if err != nil {
				return nil, err
			}
			h, err := site.Clear(c.Context(), host, digest)
			isNew := func(d images.Digest) bool { return !slices.Contains(before.Software.Cleared, d) }
			if err == nil && !slices.ContainsFunc(h.Software.Cleared, isNew) {
				printUnchanged(c, "the failure is already cleared; host "+h.Name+" drops it with its next report")
			}
			return h, err
		})
	clear.Flags().StringVar(&release, "release", "",
		"release to allow: NAME:VERSION or digest (default: all failed releases)")
	cli.Offer(clear, "release", completeReleases)
	return clear
}
