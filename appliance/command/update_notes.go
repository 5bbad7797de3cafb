package command

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"roost/appliance/cli"
	"roost/appliance/client"
	"roost/appliance/linux/egress"
)

// printNotes prints the notes that are not empty to stderr.
func printNotes(c *cobra.Command, notes ...string) {
	for _, note := range notes {
		if note != "" {
			fmt.Fprintf(c.ErrOrStderr(), "note: %s\n", cli.Printable(note))
		}
	}
}

// printUnchanged notes that a successful command had no effect, and why.
func printUnchanged(c *cobra.Command, why string) { printNotes(c, "nothing changed: "+why) }

// serverNotes names the configured servers to which a site no longer connects after an update. Its active controller
// may run a release that still does, and so cannot be relied on for that.
func serverNotes(ctx context.Context, site *client.Client) (notes []string) {
	config, configErr := site.SiteConfig(ctx, 0)
	hosts, _, hostsErr := site.Hosts(ctx)
	if configErr != nil || hostsErr != nil {
		return nil // the update fails too, or the release has no site configuration
	}
	var controllers []string
	for _, h := range hosts {
		if h.Personality.RunsControlPlane() {
			controllers = append(controllers, h.Addresses...)
		}
	}
	for _, problem := range (egress.Guard{}).SiteProblems(config, controllers) {
		notes = append(notes, "releases after Roost 0.4 "+problem)
	}
	return notes
}
