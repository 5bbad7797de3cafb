//go:build linux

package command

import (
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"roost/appliance/backup"
	"roost/appliance/cli"
	"roost/appliance/command/depotarg"
	"roost/images"
	"roost/images/depot"
)

// selectRelease returns the selector of the release that the site ran, if the depot has it and the user has chosen no
// other. Otherwise it returns the user's selector.
func (r *networkRestore) selectRelease(c *cobra.Command, from, selector string) (string, error) {
	if selector != "" || r.origin == nil || r.origin.Release == nil {
		return selector, nil
	}
	ref, err := depot.ParseReference(from)
	if err != nil || ref.Version != "" || ref.Digest != "" {
		return "", err
	}
	ran := r.origin.Release
	// A release that was built again has another digest.
	for _, candidate := range []string{string(ran.Digest), ran.Name + ":" + string(ran.Version)} {
		err := depotarg.WithRelease(c, from, candidate, func(*depot.Release) error { return nil })
		if !errors.Is(err, depot.ErrNotFound) {
			return candidate, err
		}
	}
	return "", nil
}

// checkRelease states how a release relates to the site's, and refuses one that cannot restore the backup.
func (r *networkRestore) checkRelease(w io.Writer, release *depot.Release, drill bool) error {
	if r.origin == nil {
		return nil
	}
	ran := r.origin.Release
	name := release.Document.Name + " " + string(release.Document.Version)
	if err := checkRestorable(r.backup, r.origin, release, drill); err != nil {
		return fmt.Errorf("cannot restore the site to %s: %w. The site ran %s; select a release like that with "+
			"--depot and --release", name, err, cli.Printable(releaseName(ran)))
	}
	switch {
	case ran == nil:
		name += "; the backup does not name the site's release, so select that with --release if it is another"
	case ran.Digest == release.Manifest.Digest:
		name += ", which the site ran"
	default:
		name += fmt.Sprintf(", which is NOT the site's: that was %s (%.19s)", ran.Ref(), ran.Digest)
	}
	fmt.Fprintln(w, "Release     ", cli.Printable(name))
	return nil
}

// checkRestorable returns why a release cannot start from a backup, or nil.
func checkRestorable(b *backup.Backup, o *backup.Origin, r *depot.Release, drill bool) error {
	release := r.Document.Declaration
	if drill && !release.Has(images.FeatureNetplan) {
		return errors.New("a drill needs a release of Roost 0.4 or later")
	}
	if o.Release != nil && o.Release.Digest == r.Manifest.Digest {
		return nil
	}
	if s := release.Of(images.OpenStack); b.OpenStack != nil && s != nil && s.Name != b.OpenStack.Series {
		return fmt.Errorf("its OpenStack %s cannot load the databases of %s", s.Name, b.OpenStack.Series)
	}
	if o.Release == nil || o.Release.Declaration == nil {
		return nil
	}
	for _, feature := range images.Declare(nil).Features { // they depend only on the version of Roost
		if o.Release.Has(feature) && !release.Has(feature) {
			return errors.New("it has an earlier version of Roost than the backup")
		}
	}
	for _, series := range o.Release.Declaration.Series {
		if !usesComponent(o, series.Component) {
			continue
		}
		if release.Of(series.Component) == nil {
			return fmt.Errorf("it has no %s", series.Component)
		}
		if err := release.CheckData(series.Component, series.Name); err != nil {
			return err
		}
	}
	return nil
}

func usesComponent(o *backup.Origin, name string) bool {
	c := o.Config
	return c == nil || name == images.Kubernetes && c.Kubernetes != nil || name == images.Ceph && c.Ceph != nil ||
		name == images.OpenStack && c.OpenStack != nil
}
