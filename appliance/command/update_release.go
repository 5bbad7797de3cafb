package command

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/client"
	"roost/appliance/command/depotarg"
	"roost/images"
	"roost/images/depot"
)

// releaseArg is the release that the command line names for an update, for staging or for new machines.
type releaseArg struct {
	ref      string // NAME:VERSION or a digest in the site's depot, or another depot
	selector string // selector of a release in that other depot
	push     pushOptions
}

// inspect reads the description of the release, and refuses it if the update would skip a release of Roost. The result
// has no declaration if the release is in the site's depot and the site can judge it alone, or if it is missing there.
func (a releaseArg) inspect(c *cobra.Command, site *client.Client, hosts []api.Host) (to api.Release, err error) {
	if !isDepot(a.ref) && allCurrent(hosts) {
		return to, nil
	}
	to, err = a.read(c, site)
	if err != nil {
		return to, err
	}
	return to, checkSkippedRelease(hosts, &to)
}

// checkSkippedRelease refuses an update that would skip a release of Roost on any installed host.
func checkSkippedRelease(hosts []api.Host, to *api.Release) error {
	for _, h := range hosts {
		if h.Phase != api.InService || h.IsCurrent() {
			continue
		}
		if why := api.CheckUpdateFrom(h.Software.Running, to); why != nil {
			return fmt.Errorf("cannot update host %s to %s: %w", h.Name, to.Ref(), why)
		}
	}
	return nil
}

// checkInstall refuses a release for new machines if that would skip a release of Roost. An earlier controller accepts
// it.
func (a releaseArg) checkInstall(c *cobra.Command, site *client.Client) error {
	hosts, _, err := site.Hosts(c.Context())
	if err != nil {
		return err
	}
	var outdated []*api.Host
	for _, h := range hosts {
		if h.IsOutdated() {
			outdated = append(outdated, &h)
		}
	}
	if len(outdated) == 0 {
		return nil
	}
	release, err := a.read(c, site)
	if err != nil {
		return err
	}
	if why := api.CheckOutdated(&release, outdated); why != nil {
		return fmt.Errorf("cannot use %s for new machines: %w", release.Ref(), why)
	}
	return nil
}

// read describes the release. It returns the zero value for one that is missing in the site's depot.
func (a releaseArg) read(c *cobra.Command, site *client.Client) (out api.Release, err error) {
	if !isDepot(a.ref) {
		return readFromRegistry(c.Context(), site, a.ref)
	}
	err = depotarg.WithRelease(c, a.ref, a.selector, func(r *depot.Release) error {
		out = descriptionOf(r)
		return nil
	})
	return out, err
}

// provide returns a reference to the release in the site's depot. It first copies a release of another depot.
func (a releaseArg) provide(c *cobra.Command, site *client.Client) (api.Release, error) {
	if !isDepot(a.ref) {
		return a.reference(), nil
	}
	r, err := pushRelease(c, site, a.ref, a.selector, a.push)
	if err != nil {
		return api.Release{}, err
	}
	fmt.Fprintf(c.ErrOrStderr(), "%s %s is in the site's depot\n", r.Document.Name, r.Document.Version)
	return api.Release{Digest: r.Manifest.Digest}, nil
}

// describe replaces [releaseArg.provide] in a dry run, which copies nothing. to is the result of [releaseArg.inspect].
func (a releaseArg) describe(
	c *cobra.Command, site *client.Client, hosts []api.Host, to api.Release,
) (api.Release, error) {
	if !isDepot(a.ref) {
		return a.reference(), nil
	}
	return readableBy(hosts, to), depotarg.WithRelease(c, a.ref, a.selector, func(r *depot.Release) error {
		return checkDeltaArchive(c.Context(), site, r, a.push.full)
	})
}

// reference returns the name and version, or the digest, of a release in the site's depot.
func (a releaseArg) reference() api.Release {
	if name, version, named := strings.Cut(a.ref, ":"); named && name != "sha256" {
		return api.Release{Name: name, Version: images.Version(version)}
	}
	return api.Release{Digest: images.Digest(a.ref)}
}

func descriptionOf(r *depot.Release) api.Release {
	d := r.Document
	out := api.Release{
		Digest: r.Manifest.Digest, Name: d.Name, Version: d.Version, Architecture: d.Architecture,
		Declaration: d.Declaration, Signers: api.SignersOf(d.Signers),
	}
	for _, gate := range d.Gates {
		if gate.Kind == "component" {
			out.Components = append(out.Components, gate.Name)
		}
	}
	return out
}

// readableBy returns a description that each of the controllers accepts in a request. They refuse unknown fields.
func readableBy(hosts []api.Host, r api.Release) api.Release {
	for _, h := range hosts {
		switch {
		case h.Phase != api.InService || !h.Personality.RunsControlPlane() || h.IsCurrent():
		case h.Software.Running.BuiltBy() < images.PreviousLevel: // it plans only for a release in its depot
			return api.Release{Digest: r.Digest}
		case r.Declaration != nil:
			r.Declaration = new(*r.Declaration)
			r.Declaration.Level = 0
		}
	}
	return r
}

// allCurrent reports whether all installed hosts run this release of Roost or a later one.
func allCurrent(hosts []api.Host) bool {
	return !slices.ContainsFunc(hosts, func(h api.Host) bool { return h.Phase == api.InService && !h.IsCurrent() })
}

// readFromRegistry describes a release in the site's depot, or returns the zero value if that does not have it. The
// list of releases would not do, because an earlier controller drops their level.
func readFromRegistry(ctx context.Context, site *client.Client, ref string) (api.Release, error) {
	active, err := site.Active(ctx)
	if err != nil {
		return api.Release{}, err
	}
	registry, err := depot.Open(ctx, "docker://"+strings.TrimPrefix(active, "https://"),
		depot.Options{Transport: site.Transport()})
	if err != nil {
		return api.Release{}, err
	}
	defer registry.Close()
	r, err := registry.Get(ctx, ref)
	switch {
	case errors.Is(err, depot.ErrNotFound):
		return api.Release{}, nil // the site's own error has the next step
	case err != nil:
		return api.Release{}, fmt.Errorf("cannot read release %s in the site's depot: %w", ref, err)
	}
	return descriptionOf(r), nil
}

// checkDeltaArchive returns the error that a push would end with, if r is in an archive that has only a delta.
func checkDeltaArchive(ctx context.Context, site *client.Client, r *depot.Release, full bool) error {
	delta := r.OnlyDelta(ctx)
	if delta == nil {
		return nil
	}
	releases, err := site.Releases(ctx)
	has := func(digest images.Digest) bool {
		return slices.ContainsFunc(releases, func(x api.Release) bool { return x.Digest == digest })
	}
	switch {
	case err != nil || has(r.Manifest.Digest):
		return err
	case full:
		return delta.MissingImage()
	case !has(delta.Base):
		return delta.MissingBase()
	}
	return delta.Verify(ctx)
}

// isDepot reports whether ref names a depot, and not a release in the site's depot. NAME:VERSION and digests take
// precedence over files of the same name.
func isDepot(ref string) bool {
	if isPath(ref) {
		return true
	}
	kind, _, hasColon := strings.Cut(ref, ":")
	if kind == string(depot.KindLayout) || kind == string(depot.KindArchive) {
		return true
	}
	_, err := os.Stat(ref)
	return !hasColon && err == nil
}
