package command

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"roost/builder"
	"roost/builder/archive"
	"roost/builder/container"
	"roost/builder/distribution"
	"roost/builder/program"
	"roost/images/keys"
	"roost/recipes"
)

// keySet returns the directory of a key set: dir, or the user's default if dir is empty.
func keySet(dir string) (string, error) {
	if dir != "" {
		return dir, nil
	}
	return keys.DefaultDir()
}

// builderFlags holds the flags that roost build and roost lock share.
type builderFlags struct {
	mirror, images, cache, module string
	offline                       bool
}

func (f *builderFlags) add(c *cobra.Command) {
	flags := c.Flags()
	flags.StringVar(&f.mirror, "mirror", "",
		"mirrors of the recipe's distribution, separated by spaces (default: $ROOST_MIRROR, else the mirror that "+
			"apt uses on this computer)")
	flags.StringVar(&f.images, "image-mirror", "",
		"mirror for all container registries, or REGISTRY=MIRROR for one; separate several with spaces "+
			"(default: $ROOST_IMAGE_MIRROR)")
	flags.StringVar(&f.cache, "cache", "",
		"cache directory (default: $ROOST_CACHE, else roost in your user cache directory)")
	flags.StringVar(&f.module, "source", "",
		"Roost source tree to compile the image's own programs from (default: the checkout that contains the "+
			"current directory)")
	flags.BoolVar(&f.offline, "offline", false, "use only the cache, not the network")
}

func openCache(dir string) (*archive.Cache, error) {
	if dir == "" {
		var err error
		dir, err = archive.DefaultDir(os.Getenv)
		if err != nil {
			return nil, err
		}
	}
	return archive.OpenCache(dir)
}

// WithBuilder creates a builder with the default settings, and shows its progress while do runs.
func WithBuilder(c *cobra.Command, do func(*builder.Builder) error) error {
	return (&builderFlags{}).work(c, do)
}

// work creates a builder, and shows its progress while do runs.
func (f *builderFlags) work(c *cobra.Command, do func(w *builder.Builder) error) error {
	mirrors, err := container.ParseMirrors(cmp.Or(f.images, os.Getenv("ROOST_IMAGE_MIRROR")))
	if err != nil {
		return err
	}
	cache, err := openCache(f.cache)
	if err != nil {
		return err
	}
	defer cache.Close()
	mirror := func(d distribution.Distribution) (archive.Mirror, error) {
		return archive.FindMirror(d, f.mirror, os.Getenv, os.DirFS("/"))
	}
	carried, err := program.OpenEmbedded("/proc/self/exe") // remains valid if the file on disk is replaced
	if err != nil {
		return err
	}
	executable, err := os.Executable()
	if err != nil {
		return fmt.Errorf("cannot locate the roost executable: %w", err)
	}
	packaged, err := program.OpenPackaged(filepath.Join(filepath.Dir(executable), program.PackagedDir))
	if err != nil {
		return err
	}
	display := showProgress(c.ErrOrStderr(), terminalColumns(c.ErrOrStderr()))
	defer display.Close()
	return do(&builder.Builder{
		Cache:        cache,
		Mirror:       mirror,
		ImageMirrors: mirrors,
		Shipped:      recipes.FS(),
		Module:       f.module,
		Embedded:     carried,
		Packaged:     packaged,
		Offline:      f.offline,
		Watch:        display.watch,
	})
}
