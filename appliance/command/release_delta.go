package command

import (
	"fmt"
	"path/filepath"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/spf13/cobra"

	"roost/appliance/cli"
	"roost/appliance/command/depotarg"
	"roost/images/bytesize"
	"roost/images/depot"
	"roost/images/filesystem"
)

// releaseDeltaCommand prepares a delta, without a site.
func releaseDeltaCommand() *cobra.Command {
	var selector, from string
	c := &cobra.Command{
		Use:   "delta DEPOT [TO]",
		Short: "Prepare the delta between two releases",
		Long: "Make the delta between two releases of DEPOT, and store it there. If TO is another directory or a " +
			"registry, copy the release and the delta to it instead. If TO is archive:FILE, write a file in which " +
			"the delta replaces the image; roost release push imports it into a site that has the earlier release. " +
			"A push from a depot with both releases needs no preparation.",
		Example: "  roost release delta out/depot --from 1.0.0 archive:edge-delta.roost\n" +
			"  roost release delta out/depot --from 1.0.0 docker://registry.example/os/edge",
		Args: cli.Between(1, 2),
	}
	c.Flags().StringVar(&selector, "release", "",
		"release that the delta produces: digest, version or NAME:VERSION (default: the newest)")
	c.Flags().StringVar(&from, "from", "", "release that the site has: digest, version or NAME:VERSION (required)")
	if err := c.MarkFlagRequired("from"); err != nil {
		panic(err) // the flag is defined above
	}
	c.RunE = func(c *cobra.Command, args []string) error {
		return depotarg.WithRelease(c, args[0], selector, func(target *depot.Release) error {
			return depotarg.WithRelease(c, args[0], from, func(base *depot.Release) error {
				return prepareDelta(c, base, target, args)
			})
		})
	}
	return c
}

func prepareDelta(c *cobra.Command, base, target *depot.Release, depots []string) error {
	if base.Manifest.Digest == target.Manifest.Digest || base.Document.Name != target.Document.Name {
		return fmt.Errorf("cannot make a delta: --from must name another release of %s", target.Document.Name)
	}
	ref := depots[len(depots)-1]
	to, err := depot.ParseReference(ref)
	if err != nil {
		return err
	}
	if dir := filepath.Dir(to.Path); to.Kind == depot.KindArchive {
		if err := filesystem.CheckWritable(dir); err != nil {
			return fmt.Errorf("cannot write to directory %s: %w; create it, or name another one", dir, err)
		}
		if err := depot.ArchiveOutput().Check(to.Path); err != nil {
			return fmt.Errorf("cannot export the delta: %w", err)
		}
	}
	fmt.Fprintf(c.ErrOrStderr(), "Making a delta from %s %s to %s. This can take minutes.\n", base.Document.Name,
		base.Document.Version, target.Document.Version)
	// An archive has no image to fall back to, so a command or a site of release 0.4 must be able to read it.
	d, err := depot.MakeDelta(c.Context(), base, target, depot.DeltaOptions{Dense: to.Kind == depot.KindArchive})
	if err != nil {
		return err
	}
	defer d.Close()
	switch {
	case ref == depots[0]:
		err = d.Attach(c.Context(), target)
	case to.Kind == depot.KindArchive:
		err = d.Export(c.Context(), to.Path)
	default:
		err = copyWithDelta(c, target, d, ref)
	}
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(c.OutOrStdout(), "The delta from %s %s to %s is in %s: %s instead of %s\n", base.Document.Name,
		base.Document.Version, target.Document.Version, ref, bytesize.Decimal(d.Size()), bytesize.Decimal(d.Full()))
	return err
}

func copyWithDelta(c *cobra.Command, r *depot.Release, d *depot.Delta, ref string) error {
	to, err := depot.Open(c.Context(), ref, depot.Options{Keychain: authn.DefaultKeychain, Create: true})
	if err != nil {
		return err
	}
	defer to.Close()
	copied, err := depot.Copy(c.Context(), r, to, depot.CopyOptions{Progress: copyProgress(c.ErrOrStderr())})
	if err != nil {
		return err
	}
	return d.Attach(c.Context(), copied)
}
