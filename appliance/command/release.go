package command

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"roost/appliance/api"
	"roost/appliance/client"
	"roost/images/depot"
)

// Release returns the verbs for releases.
func Release() *cobra.Command {
	list := &cobra.Command{
		Use:     "list [DEPOT]",
		Aliases: []string{"ls"},
		Short:   "List the releases in the site's depot, or in another depot",
		Args:    cobra.MaximumNArgs(1),
	}
	format := WideFlag(list)
	all := allSitesFlag(list)
	list.RunE = func(c *cobra.Command, args []string) error {
		if *all && len(args) > 0 {
			return usage(c, errors.New("want a depot or --all-sites, not both"))
		}
		if *all {
			return atEverySite(c, *format,
				releaseTable, func(ctx context.Context, site *client.Client) ([]api.Release, error) {
					return site.Releases(ctx)
				})
		}
		if len(args) > 0 {
			return listDepot(c, args[0], *format)
		}
		site, err := connect(c)
		if err != nil {
			return err
		}
		releases, err := site.Releases(c.Context())
		if err != nil {
			return err
		}
		return releaseTable(releases).Print(c.OutOrStdout(), *format)
	}
	return Noun("release", "Publish, list and delete releases", list, push(), copyVerb(), use(), prune())
}

// listDepot lists the releases of any depot that this computer can read, without asking a site.
func listDepot(c *cobra.Command, ref, format string) error {
	d, err := depot.Open(c.Context(), ref, depot.Options{Keychain: authn.DefaultKeychain})
	if err != nil {
		return err
	}
	defer d.Close()
	entries, err := d.List(c.Context())
	if err != nil {
		return err
	}
	t := Table{
		Head:  []string{"NAME", "VERSION", "ARCHITECTURE", "CREATED", "DIGEST"},
		Wide:  []string{"DIGEST"},
		Value: entries,
	}
	for _, e := range entries {
		if e.Err != nil {
			fmt.Fprintf(c.ErrOrStderr(), "warning: %s cannot be read: %v\n", e.Tag, e.Err)
			continue
		}
		t.Rows = append(
			t.Rows,
			[]string{e.Name, string(e.Version), e.Architecture, e.Created.Format(time.DateOnly), string(e.Digest)},
		)
	}
	return t.Print(c.OutOrStdout(), format)
}

// addresses shortens URLs of controllers to their hosts.
func addresses(urls []string) (out []string) {
	for _, text := range urls {
		if u, err := url.Parse(text); err == nil {
			out = append(out, u.Hostname())
		}
	}
	return out
}

func releaseTable(releases []api.Release) Table {
	t := Table{
		Head: []string{
			"NAME", "VERSION", "ARCHITECTURE", "KERNEL", "SIZE", "CREATED", "CURRENT", "CONTROLLERS", "DIGEST",
		},
		Wide:  []string{"ARCHITECTURE", "CONTROLLERS", "DIGEST"},
		Value: releases,
	}
	for _, r := range releases {
		current := ""
		if r.Current {
			current = "yes"
		}
		t.Rows = append(
			t.Rows,
			[]string{
				r.Name,
				string(r.Version),
				r.Architecture,
				r.Kernel,
				Megabytes(r.Size),
				r.Created.Format(time.DateOnly),
				dash(current),
				dash(strings.Join(addresses(r.Controllers), ",")),
				string(r.Digest),
			},
		)
	}
	return t
}

// WithRelease opens one release of a depot and calls do with it. Registry credentials come from docker login.
func WithRelease(c *cobra.Command, ref, which string, do func(r *depot.Release) error) error {
	d, err := depot.Open(c.Context(), ref, depot.Options{Keychain: authn.DefaultKeychain})
	if err != nil {
		return err
	}
	defer d.Close()
	r, err := d.Get(c.Context(), which)
	if errors.Is(err, depot.ErrNotFound) && !errors.Is(err, depot.ErrIncomplete) {
		return fmt.Errorf("%w; roost release list %s shows what it holds", err, d)
	}
	if err == nil {
		if err = do(r); err != nil && len(r.Bundle.Signatures) == 0 {
			err = fmt.Errorf("%w; it has no signature, which other tools do not copy: use roost release copy", err)
		}
	}
	if errors.Is(err, depot.ErrCorrupt) || errors.Is(err, depot.ErrIncomplete) {
		return fmt.Errorf("%w: the depot is damaged; build the release again into an empty one, or take another copy", err)
	}
	return err
}

// push copies a release to the site's depot.
func push() *cobra.Command {
	var which string
	var current, replace bool
	c := &cobra.Command{
		Use:   "push DEPOT",
		Short: "Copy a release to the site's depot",
		Long: "Copy a release from another depot to the site's depot. Data that the site already has is not sent again;\n" +
			"an interrupted push resumes where it stopped. A depot is a layout directory (oci:DIR), a single file\n" +
			"(archive:FILE), or any OCI registry (docker://HOST/REPOSITORY). Registry credentials come from docker login.",
		Args: Exact(1),
	}
	c.Flags().StringVar(&which, "release", "",
		"release to copy: digest, version or NAME:VERSION; the newest when empty")
	c.Flags().BoolVar(&replace, "replace", false, "replace a different build of the same version")
	c.Flags().BoolVar(&current, "current", false, "make it the release that new machines install")
	c.RunE = func(c *cobra.Command, args []string) error {
		site, err := connect(c)
		if err != nil {
			return err
		}
		copied, err := pushRelease(c, site, args[0], which, replace)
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

// pushRelease copies a release from any depot that this computer can read to the site's depot, where hosts fetch it.
func pushRelease(
	c *cobra.Command, site *client.Client, ref, which string, replace bool,
) (copied *depot.Release, err error) {
	active, err := site.Active(c.Context()) // its error says what to do if the site is down
	if err != nil {
		return nil, err
	}
	u, err := url.Parse(active)
	if err != nil {
		return nil, err
	}
	err = WithRelease(c, ref, which, func(r *depot.Release) error {
		to, err := depot.Open(c.Context(), "docker://"+u.Host, depot.Options{Transport: site.Transport()})
		if err != nil {
			return err
		}
		defer to.Close()
		options := depot.CopyOptions{Progress: transferred(c.ErrOrStderr()), Replace: replace}
		copied, err = depot.Copy(c.Context(), r, to, options)
		return err
	})
	if errors.Is(err, depot.ErrExists) {
		err = fmt.Errorf("%w; give the new build a new version, or replace the old one with roost release push --replace",
			err)
	}
	return copied, err
}

// copyVerb copies a release between depots, without a site.
func copyVerb() *cobra.Command {
	var which string
	var plain, replace bool
	c := &cobra.Command{
		Use:   "copy FROM TO",
		Short: "Copy a release and its attachments from one depot to another",
		Long: "Copy a release, with its signatures, SBOM and provenance, from one depot to another. A depot is a layout\n" +
			"directory (oci:DIR), a single portable file (archive:FILE), or any OCI registry (docker://HOST/REPOSITORY).\n" +
			"Data that TO already has is not sent again; an interrupted copy resumes where it stopped. Registry credentials\n" +
			"come from docker login.",
		Example: "  roost release copy out/depot archive:edge.roost\n" +
			"  roost release copy archive:edge.roost docker://registry.example/os/edge",
		Args: Exact(2),
	}
	c.Flags().StringVar(&which, "release", "",
		"release to copy: digest, version or NAME:VERSION; the newest when empty")
	c.Flags().BoolVar(&replace, "replace", false, "replace a different build of the same version")
	c.Flags().BoolVar(&plain, "plain-http", false, "use HTTP without TLS for registries on other machines")
	c.RunE = func(c *cobra.Command, args []string) error {
		options := depot.Options{Keychain: authn.DefaultKeychain, PlainHTTP: plain}
		from, err := depot.Open(c.Context(), args[0], options)
		if err != nil {
			return err
		}
		defer from.Close()
		r, err := from.Get(c.Context(), which)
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
	progress := depot.CopyOptions{Progress: transferred(c.ErrOrStderr()), Replace: replace}
	to, err := depot.ParseReference(ref)
	if err != nil {
		return err
	}
	if to.Kind == depot.KindArchive { // written in one go, never changed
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

// transferred prints the progress of a copy: on a terminal in one line that is updated, in a log after a second and
// then every 30 s.
func transferred(w io.Writer) func(depot.Progress) {
	begun := time.Now()
	f, terminal := w.(*os.File)
	if terminal {
		_, err := unix.IoctlGetTermios(int(f.Fd()), unix.TCGETS)
		terminal = err == nil
	}
	next := begun.Add(time.Second)
	return func(p depot.Progress) {
		now := time.Now()
		if terminal && p.Done == p.Total {
			fmt.Fprint(w, "\r\033[K")
			return
		}
		if now.Before(next) {
			return
		}
		state := fmt.Sprintf("%s of %s  %s", Megabytes(p.Done), Megabytes(p.Total), p.What)
		if terminal {
			next = now.Add(100 * time.Millisecond)
			fmt.Fprint(w, "\r\033[K"+state)
			return
		}
		next = now.Add(30 * time.Second)
		took := int(now.Sub(begun).Seconds())
		fmt.Fprintf(w, "%4d:%02d  copy      %s\n", took/60, took%60, state)
	}
}

func use() *cobra.Command {
	return &cobra.Command{
		Use:               "use NAME:VERSION|DIGEST",
		Short:             "Set the release that new machines install",
		Args:              Exact(1),
		ValidArgsFunction: first(siteReleases),
		RunE: func(c *cobra.Command, args []string) error {
			site, err := connect(c)
			if err != nil {
				return err
			}
			digest, err := findRelease(c, site, args[0])
			if err != nil {
				return err
			}
			if _, err = site.SetCurrent(c.Context(), digest); err == nil {
				fmt.Fprintf(c.ErrOrStderr(), "New machines now install %s.\n", args[0])
			}
			return err
		},
	}
}

func prune() *cobra.Command {
	var want api.Prune
	c := &cobra.Command{
		Use:   "prune",
		Short: "Delete unused releases from the site's depot",
		Long: "Delete unused releases from the site's depot. Releases that a host runs, can fall back to or is being\n" +
			"updated to are kept, as are the newest of each name and all that arrived within the last day. The controller\n" +
			"also does this daily.",
		Args: Exact(0),
	}
	c.Flags().IntVar(&want.Keep, "keep", 3, "number of newest releases of each name to keep, even if unused")
	c.Flags().BoolVarP(&want.Dry, "dry-run", "n", false, "only list what would be deleted")
	format := WideFlag(c)
	c.RunE = func(c *cobra.Command, _ []string) error {
		if want.Keep < 1 {
			return &UsageError{c, fmt.Errorf("cannot prune releases: --keep %d, want 1 or more", want.Keep)}
		}
		site, err := connect(c)
		if err != nil {
			return err
		}
		done, err := site.PruneReleases(c.Context(), want)
		if err != nil {
			return err
		}
		t := Table{Head: []string{"NAME", "VERSION", "SIZE", "DIGEST"}, Wide: []string{"DIGEST"}, Value: done}
		for _, r := range done.Removed {
			t.Rows = append(t.Rows, []string{r.Name, string(r.Version), Megabytes(r.Size), string(r.Digest)})
		}
		return t.Print(c.OutOrStdout(), *format)
	}
	return c
}

// Megabytes writes a size in bytes for people.
func Megabytes(n int64) string { return fmt.Sprintf("%.1f MB", float64(n)/1e6) }
