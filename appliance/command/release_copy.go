package command

import (
	"fmt"
	"io"
	"time"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/spf13/cobra"

	"roost/appliance/cli"
	"roost/images/bytesize"
	"roost/images/depot"
)

// releaseCopyCommand copies a release between depots, without a site.
func releaseCopyCommand() *cobra.Command {
	var selector string
	var plain, replace bool
	c := &cobra.Command{
		Use:   "copy FROM TO",
		Short: "Copy a release and its attachments from one depot to another",
		Long: "Copy a release, with its signatures, SBOM and provenance, from one depot to another. A depot is an " +
			"OCI layout directory (oci:DIR), a single portable file (archive:FILE) or an OCI registry " +
			"(docker://HOST/REPOSITORY). Data that TO already has is skipped, and an interrupted copy resumes " +
			"where it stopped. Registry credentials come from docker login.",
		Example: "  roost release copy out/depot archive:edge.roost\n" +
			"  roost release copy archive:edge.roost docker://registry.example/os/edge",
		Args: cli.Exact(2),
	}
	c.Flags().StringVar(&selector, "release", "",
		"release to copy: digest, version or NAME:VERSION (default: the newest)")
	c.Flags().BoolVar(&replace, "replace", false, "replace a different build of the same version")
	c.Flags().BoolVar(&plain, "plain-http", false, "use HTTP without TLS for remote registries")
	c.RunE = func(c *cobra.Command, args []string) error {
		options := depot.Options{Keychain: authn.DefaultKeychain, PlainHTTP: plain}
		from, err := depot.Open(c.Context(), args[0], options)
		if err != nil {
			return err
		}
		defer from.Close()
		r, err := from.Get(c.Context(), selector)
		if err != nil {
			return err
		}
		if err := copyTo(c, r, args[1], options, replace); err != nil {
			return err
		}
		_, err = fmt.Fprintf(c.OutOrStdout(), "%s %s is in %s: %s\n",
			r.Document.Name, r.Document.Version, args[1], r.Manifest.Digest)
		return err
	}
	return c
}

func copyTo(c *cobra.Command, r *depot.Release, ref string, o depot.Options, replace bool) error {
	progress := depot.CopyOptions{Progress: copyProgress(c.ErrOrStderr()), Replace: replace}
	to, err := depot.ParseReference(ref)
	if err != nil {
		return err
	}
	if to.Kind == depot.KindArchive { // archives are written once and never modified
		return depot.Export(c.Context(), to.Path, progress, r)
	}
	o.Create = true
	d, err := depot.Open(c.Context(), ref, o)
	if err != nil {
		return err
	}
	defer d.Close()
	_, err = depot.Copy(c.Context(), r, d, progress)
	return err
}

// copyProgress returns a function that prints the progress of a copy. On a terminal it updates one line; otherwise it
// prints a line after one second and then every 30 seconds.
func copyProgress(w io.Writer) func(depot.Progress) {
	start := time.Now()
	terminal := acceptsEscapes(w)
	next := start.Add(time.Second)
	return func(p depot.Progress) {
		now := time.Now()
		if terminal && p.Done == p.Total {
			fmt.Fprint(w, "\r\033[K")
			return
		}
		if now.Before(next) {
			return
		}
		state := fmt.Sprintf("%s of %s  %s", bytesize.Decimal(p.Done), bytesize.Decimal(p.Total), p.What)
		if p.Saved > 0 {
			state += ", saves " + bytesize.Decimal(p.Saved)
		}
		if terminal {
			next = now.Add(100 * time.Millisecond)
			fmt.Fprint(w, "\r\033[K"+state)
			return
		}
		next = now.Add(30 * time.Second)
		elapsed := int(now.Sub(start).Seconds())
		fmt.Fprintf(w, "%4d:%02d  copy      %s\n", elapsed/60, elapsed%60, state)
	}
}
