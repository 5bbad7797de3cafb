//go:build linux

package recovery

import (
	"errors"
	"fmt"
	"io"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/spf13/cobra"

	"roost/appliance/backup"
	"roost/appliance/cli"
	"roost/appliance/command/depotarg"
	"roost/appliance/command/display"
	"roost/images"
	"roost/images/depot"
)

// SelectRelease returns the selector of the release for a restore, unless the user has chosen one. That is the release
// that the site ran, if the depot has it and it can still be installed. An empty selector means the newest release.
func (r *NetworkRestore) SelectRelease(c *cobra.Command, from, selector string) (string, error) {
	if selector != "" || r.origin == nil {
		return selector, nil
	}
	ref, err := depot.ParseReference(from)
	if err != nil || ref.Version != "" || ref.Digest != "" {
		return "", err
	}
	ran := r.origin.Release
	if ran.BuiltBy() < images.PreviousLevel {
		return selectSuccessor(c, from)
	}
	// A release that was built again has another digest.
	for _, candidate := range []string{string(ran.Digest), ran.Name + ":" + string(ran.Version)} {
		err := depotarg.WithRelease(c, from, candidate, func(*depot.Release) error { return nil })
		if !errors.Is(err, depot.ErrNotFound) {
			return candidate, err
		}
	}
	return "", nil
}

// selectSuccessor selects the release for a backup that is older than this release of Roost, and names none that can
// be installed. It is the newest one that Roost 0.4 has built, because the site's other hosts may not work with a
// later controller. Without such a release, or among several recipes, the selector is empty.
func selectSuccessor(c *cobra.Command, from string) (selector string, err error) {
	d, err := depot.Open(c.Context(), from, depot.Options{Keychain: authn.DefaultKeychain})
	if err != nil {
		return "", err
	}
	defer d.Close()
	entries, err := d.List(c.Context())
	if err != nil {
		return "", err
	}
	for _, e := range entries { // oldest first
		if e.Err != nil || e.Name != entries[0].Name {
			return "", nil // the selection of the newest release reports this
		}
		release, err := d.Get(c.Context(), string(e.Digest))
		if err != nil {
			return "", err
		}
		if release.Document.Declaration.BuiltBy() == images.PreviousLevel {
			selector = string(e.Digest)
		}
	}
	return selector, nil
}

// CheckInstallable refuses a release with which this program cannot start a first controller.
func CheckInstallable(r *depot.Release) error {
	if r.Document.Declaration.BuiltBy() >= images.PreviousLevel {
		return nil
	}
	return fmt.Errorf("cannot install %s %s: it was built with a Roost before 0.4; build its recipe again with Roost "+
		"0.4 or later, or select such a release with --depot and --release. It also restores the backups of earlier "+
		"releases", r.Document.Name, r.Document.Version)
}

// CheckRelease states how a release relates to the site's, and refuses one that cannot restore the backup.
func (r *NetworkRestore) CheckRelease(w io.Writer, release *depot.Release) error {
	if r.origin == nil {
		return nil
	}
	ran := r.origin.Release
	name := release.Document.Name + " " + string(release.Document.Version)
	if err := checkRestorable(r.backup, r.origin, release); err != nil {
		return fmt.Errorf("cannot restore the site to %s: %w. The site ran %s; select a release like that with "+
			"--depot and --release", name, err, cli.Printable(display.Release(ran)))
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
	if r.origin.Hosts == 0 && release.Document.Declaration.BuiltBy() > images.PreviousLevel {
		fmt.Fprintln(w, "Warning: The backup is older than Roost 0.4. If other hosts of the site are to reconnect, "+
			"stop now, and select an image that was built with Roost 0.4.")
	}
	return nil
}

// checkRestorable returns why a release cannot start from a backup, or nil.
func checkRestorable(b *backup.Backup, o *backup.Origin, r *depot.Release) error {
	release := r.Document.Declaration
	if o.Release != nil && o.Release.Digest == r.Manifest.Digest {
		return nil
	}
	if s := release.Of(images.OpenStack); b.OpenStack != nil && s != nil && s.Name != b.OpenStack.Series {
		return fmt.Errorf("its OpenStack %s cannot load the databases of %s", s.Name, b.OpenStack.Series)
	}
	if o.Release == nil || o.Release.Declaration == nil {
		return nil
	}
	if release.BuiltBy() < o.Release.BuiltBy() {
		return errors.New("it has an earlier version of Roost than the backup")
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
