package command

import (
	"errors"
	"fmt"
	"io"
	"net/url"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"roost/appliance/cli"
	"roost/appliance/client"
	"roost/appliance/command/depotarg"
	"roost/images/depot"
)

// releasePushCommand copies a release to the site's depot.
func releasePushCommand() *cobra.Command {
	var selector string
	var current, replace bool
	c := &cobra.Command{
		Use:   "push DEPOT",
		Short: "Copy a release to the site's depot",
		Long: "Copy a release from another depot to the site's depot. Data that the site already has is skipped, " +
			"and an interrupted push resumes where it stopped. A depot is an OCI layout directory (oci:DIR), a " +
			"single file (archive:FILE) or an OCI registry (docker://HOST/REPOSITORY). Registry credentials come " +
			"from docker login.",
		Args: cli.Exact(1),
	}
	c.Flags().StringVar(&selector, "release", "",
		"release to copy: digest, version or NAME:VERSION (default: the newest)")
	c.Flags().BoolVar(&replace, "replace", false, "replace a different build of the same version")
	c.Flags().BoolVar(&current, "current", false, "make it the release that new machines install")
	c.RunE = func(c *cobra.Command, args []string) error {
		site, err := connect(c)
		if err != nil {
			return err
		}
		copied, err := pushRelease(c, site, args[0], selector, replace)
		if err != nil {
			return err
		}
		if current {
			if _, err := site.SetCurrent(c.Context(), copied.Manifest.Digest); err != nil {
				return err
			}
		}
		_, err = fmt.Fprintf(c.OutOrStdout(), "%s %s is in the site's depot: %s\n",
			copied.Document.Name, copied.Document.Version, copied.Manifest.Digest)
		return err
	}
	return c
}

// pushRelease copies a release from a depot to the site's depot, from which hosts download it.
func pushRelease(
	c *cobra.Command, site *client.Client, ref, selector string, replace bool,
) (copied *depot.Release, err error) {
	active, err := site.Active(c.Context()) // if the site is down, this error includes the next step
	if err != nil {
		return nil, err
	}
	u, err := url.Parse(active)
	if err != nil {
		return nil, err
	}
	err = depotarg.WithRelease(c, ref, selector, func(r *depot.Release) error {
		to, err := depot.Open(c.Context(), "docker://"+u.Host, depot.Options{Transport: site.Transport()})
		if err != nil {
			return err
		}
		defer to.Close()
		options := depot.CopyOptions{Progress: copyProgress(c.ErrOrStderr()), Replace: replace}
		options.Busy = awaitReplica(c.ErrOrStderr())
		copied, err = depot.Copy(c.Context(), r, to, options)
		return err
	})
	if errors.Is(err, depot.ErrExists) {
		err = fmt.Errorf("%w; give the new build a new version, or replace the old one with roost release push --replace",
			err)
	}
	return copied, err
}

// replicaTimeout is how long a push waits for a slow controller to replicate the release.
const replicaTimeout = 20 * time.Minute

// awaitReplica returns the function that decides whether a push continues to wait for the site.
func awaitReplica(w io.Writer) func() bool {
	started := sync.OnceValue(func() time.Time {
		fmt.Fprintln(w, "The site has the release. Waiting until a second controller has it too; Ctrl-C loses nothing.")
		return time.Now()
	})
	return func() bool { return time.Since(started()) < replicaTimeout }
}
