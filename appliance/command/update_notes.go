package command

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/url"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/client"
	"roost/appliance/linux/egress"
	"roost/images"
	"roost/images/depot"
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

// spreadNote returns [api.SpreadNote] if it applies to a release. The site cannot be relied on for that, because its
// active controller runs the earlier release.
func spreadNote(ctx context.Context, site *client.Client, release api.Release) string {
	hosts, _, err := site.Hosts(ctx)
	if err != nil {
		return "" // the update fails too
	}
	note, d := api.SpreadNote(pointers(hosts)), release.Declaration
	if note != "" && d == nil {
		d = declarationIn(ctx, site, release)
	}
	if !d.Has(api.Placements) {
		return ""
	}
	return note
}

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

// declarationIn reads the declaration of a release from the site's registry. It returns nil if that fails.
func declarationIn(ctx context.Context, site *client.Client, release api.Release) (d *images.Declaration) {
	inRegistry(ctx, site, release, func(r *depot.Release) { d = r.Document.Declaration })
	return d
}

// cephIn reads the series of Ceph from the contents of a release in the site's registry. It returns "" if that fails.
func cephIn(ctx context.Context, site *client.Client, release api.Release) images.Version {
	var contents images.Contents
	inRegistry(ctx, site, release, func(r *depot.Release) {
		attached, _ := r.Attachments(ctx)
		_ = json.Unmarshal(attached[images.MediaTypeContents], &contents)
	})
	return (&api.Release{Declaration: images.Declare(contents.Components)}).SeriesOf(images.Ceph)
}

// inRegistry calls read with a release, if it can be opened in the site's registry.
func inRegistry(ctx context.Context, site *client.Client, release api.Release, read func(*depot.Release)) {
	active, err := site.Active(ctx)
	if err != nil {
		return
	}
	u, err := url.Parse(active)
	if err != nil {
		return
	}
	registry, err := depot.Open(ctx, "docker://"+u.Host, depot.Options{Transport: site.Transport()})
	if err != nil {
		return
	}
	defer registry.Close()
	r, err := registry.Get(ctx, cmp.Or(string(release.Digest), release.Name+":"+string(release.Version)))
	if err == nil {
		read(r)
	}
}
