package command

import (
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"roost/appliance/cli"
	"roost/builder"
	"roost/builder/archive"
	"roost/builder/assemble"
	"roost/builder/pack"
	"roost/images"
	"roost/images/bytesize"
	"roost/images/keys"
	"roost/images/release"
)

// maxImageCache is the number of bytes of images that a build leaves in the cache; it evicts the least recently used.
// Packages are never evicted, because the mirror may no longer have them.
const maxImageCache = 20e9

// Build returns the roost build command.
func Build() *cobra.Command {
	var flags builderFlags
	var order builder.Request
	var keysDir, cacheKey string
	c := &cobra.Command{
		Use:   "build RECIPE",
		Short: "Build a recipe into a signed release and publish it",
		Long: "Build a signed release from a recipe and its lock, and publish it to a depot: an OCI layout " +
			"directory, an archive (which is overwritten) or a registry (with the credentials from docker " +
			"login).\n\n" +
			"RECIPE is a file or the name of a built-in recipe (see roost recipe list).\n\n" +
			"Packages come from the cache or the mirror, exactly as locked. Nothing from this computer goes into " +
			"the image. The cache keeps the most recently used 20 GB of images.\n\n" +
			"Building does not require root: it runs in a user namespace, with the IDs from /etc/subuid and " +
			"/etc/subgid (Debian package uidmap).\n\n" +
			"With --cache-to, programs that the recipe compiles from published modules, such as Kubernetes, are " +
			"signed with your release key and uploaded to a depot. With --cache-from, a build downloads them " +
			"instead of compiling them, if they are signed by your release key or by a key in --cache-key. If the " +
			"roost-programs package is installed (make deb builds it), it provides the programs of the built-in " +
			"recipes.",
		Args:              cli.Exact(1),
		ValidArgsFunction: completeRecipes,
	}
	flags.add(c)
	format := cli.WideFlag(c)
	c.Flags().StringVar(&keysDir, "keys", "",
		"key set to sign with (default: $ROOST_KEYS, else ~/.config/roost/keys, where roost keys init creates it)")
	c.Flags().StringVar(&order.Depot, "depot", "out/depot",
		"depot to publish the release to: a directory, archive:FILE or docker://HOST/REPOSITORY")
	c.Flags().StringVar((*string)(&order.Version), "version", "",
		"version of the release (default: the version in the recipe)")
	c.Flags().StringVar(&order.Programs.From, "cache-from", "", "depot to download compiled programs from")
	c.Flags().StringVar(&order.Programs.To, "cache-to", "", "depot to upload compiled programs to")
	c.Flags().StringVar(&cacheKey, "cache-key", "",
		"PEM file with additional release keys to trust for compiled programs")
	c.RunE = func(c *cobra.Command, args []string) error {
		set, err := keySet(keysDir)
		if err != nil {
			return err
		}
		order.Keys, err = keys.Open(set)
		if err != nil {
			return err
		}
		if order.Version != "" {
			order.Version, err = images.ParseVersion(string(order.Version))
			if err != nil {
				return &cli.UsageError{Command: c, Err: err}
			}
		}
		if cacheKey != "" {
			text, err := os.ReadFile(cacheKey)
			if err != nil {
				return fmt.Errorf("cannot read --cache-key: %w", err)
			}
			order.Programs.Keys, err = release.ParseKeys(text)
			if err != nil {
				return err
			}
		}
		if err := errors.Join(builder.CheckDepot(order.Depot), order.Programs.Check()); err != nil {
			return err
		}
		if err := assemble.BecomeRoot(); err != nil {
			return err
		}
		order.Recipe = args[0]
		var built *builder.Result
		err = flags.work(c, func(w *builder.Builder) error {
			built, err = w.Build(c.Context(), order)
			if err != nil {
				return err
			}
			_, err := w.Cache.Prune(archive.Prune{MaxBytes: maxImageCache, Section: pack.Section}, time.Now())
			if errors.Is(err, unix.EWOULDBLOCK) { // another build is using the cache; the next build prunes it
				return nil
			}
			return err
		})
		if err != nil {
			return err
		}
		r := built.Release
		t := cli.Table{
			Head:  []string{"RELEASE", "KERNEL", "UKI", "ROOT", "DEPOT", "DIGEST"},
			Wide:  []string{"DIGEST"},
			Value: built,
		}
		t.Rows = [][]string{
			{
				r.Name + " " + string(r.Version),
				r.Kernel,
				bytesize.Decimal(r.UKI.Size),
				bytesize.Decimal(r.Root.Size),
				built.Depot,
				string(built.Digest),
			},
		}
		return t.Print(c.OutOrStdout(), *format)
	}
	return c
}
