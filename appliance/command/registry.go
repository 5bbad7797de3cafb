package command

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/client"
	"roost/appliance/component/registry"
	"roost/appliance/component/registry/archive"
	"roost/appliance/spec"
	"roost/images/bytesize"
	"roost/images/depot"
)

// Registry returns the roost registry command.
func Registry() *cobra.Command {
	return cli.Noun("registry", "Manage the container images in a site's registry",
		registryListCommand(), registryImportCommand(), registryProxyCommand(), registryDeleteCommand())
}

func registryListCommand() *cobra.Command {
	c := &cobra.Command{
		Use:     "list",
		Aliases: []string{"ls"},
		Short:   "List the container images in the site's registry",
		Long: "List the container images in the site's registry. The source of an image is pushed, cached, private " +
			"if it was cached with a pod's pull secret, or package if it belongs to an application's package. COPIES " +
			"counts the controllers that have all of it.",
		Example: "  roost registry list -o wide",
		Args:    cli.Exact(0),
	}
	format := cli.WideFlag(c)
	c.RunE = func(c *cobra.Command, _ []string) error {
		site, err := connect(c)
		if err != nil {
			return err
		}
		list, err := site.RegistryImages(c.Context())
		if err != nil {
			return err
		}
		if err := imageTable(list).Print(c.OutOrStdout(), *format); err != nil {
			return err
		}
		if list.Error != "" {
			fmt.Fprintln(c.ErrOrStderr(), "warning: the images in use are unknown:", cli.Printable(list.Error))
		}
		if *format == "table" || *format == "wide" {
			fmt.Fprintln(c.ErrOrStderr(), registrySummary(list))
		}
		return nil
	}
	return c
}

func registrySummary(list *api.RegistryImages) string {
	if !list.Enabled {
		return "The site's registry is off."
	}
	return fmt.Sprintf("The images take %s of %s; %s cannot be evicted.",
		bytesize.Binary(list.Used), bytesize.Binary(list.Limit), bytesize.Binary(list.Required))
}

func imageTable(list *api.RegistryImages) cli.Table {
	t := cli.Table{
		Head:  []string{"IMAGE", "SOURCE", "SIZE", "IN USE", "COPIES", "LAST USED", "ID", "DIGEST"},
		Wide:  []string{"ID", "DIGEST"},
		Value: list,
	}
	for _, i := range list.Items {
		name := i.Name()
		inUse := "no"
		if len(i.Tags) > 1 {
			name += "," + strings.Join(i.Tags[1:], ",")
		}
		source := i.Source
		if i.Packaged {
			source = "package"
		}
		if list.Error != "" {
			inUse = "unknown"
		} else if i.InUse {
			inUse = "yes"
		}
		t.Rows = append(t.Rows, []string{
			name, source, bytesize.Binary(i.Size), inUse, fmt.Sprint(i.Copies), day(i.LastUsed), i.ID,
			string(i.Digest),
		})
	}
	return t
}

func registryDeleteCommand() *cobra.Command {
	return &cobra.Command{
		Use:     "delete IMAGE",
		Aliases: []string{"remove", "rm"},
		Short:   "Delete a container image from the site's registry",
		Long: "Delete a container image with all its tags, unless a pod uses it. IMAGE is a name with a tag or digest, " +
			"or an ID. Cached images need no deletion: the registry evicts unused ones when it needs space. A " +
			"package is deleted with its images, unless an application needs it.",
		Example: "  roost registry delete registry.example/shop/web:1.1",
		Args:    cli.Exact(1),
		RunE: func(c *cobra.Command, args []string) error {
			name, err := registry.ParseName(args[0])
			if err != nil {
				return cli.Usage(c, err)
			}
			site, err := connect(c)
			if err != nil {
				return err
			}
			list, err := site.RegistryImages(c.Context())
			if err != nil {
				return err
			}
			found := slices.DeleteFunc(list.Items, func(i api.RegistryImage) bool {
				return i.ID != args[0] &&
					(i.Repository != name.Repository || i.Digest != name.Digest && !slices.Contains(i.Tags, name.Tag))
			})
			if len(found) == 0 {
				return api.NotFound.Errorf("cannot find %s in the site's registry; run roost registry list", args[0])
			}
			for _, i := range found {
				if err := site.DeleteRegistryImage(c.Context(), i.ID); err != nil {
					return err
				}
				deleted := i.Name()
				for _, tag := range i.Tags[min(1, len(i.Tags)):] {
					deleted += ", " + i.Repository + ":" + tag
				}
				fmt.Fprintf(c.OutOrStdout(), "Deleted %s.\n", cli.Printable(deleted))
			}
			return nil
		},
	}
}

func registryImportCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "import FILE",
		Short: "Copy container images from an archive to the site's registry",
		Long: "Copy container images to the site's registry, from which nodes pull them under their own names. FILE " +
			"is an OCI archive or layout, skopeo's format dir, or the output of docker save, and may be compressed. " +
			"Layers that the site has are skipped, and an interrupted import resumes where it stopped. The images " +
			"stay until they are deleted. This needs the role admin.",
		Example: "  roost registry import shop.tar\n" +
			"  roost registry import web.tar --name registry.example/shop/web:1.2 --site hub:berlin-1",
		Args: cli.Exact(1),
	}
	name := c.Flags().String("name", "",
		"name by which pods refer to the only image (default: its name in the archive)")
	var rate int64
	c.Flags().Func("limit-rate", "maximum `bandwidth` of the copy to the site, such as 500kbit or 2Mbit",
		func(text string) (err error) {
			rate, err = spec.Rate(text).Bytes()
			return err
		})
	c.RunE = func(c *cobra.Command, args []string) error {
		contents, err := archive.Read(args[0], *name)
		if err != nil {
			return err
		}
		for _, digest := range contents.Skipped {
			fmt.Fprintf(c.ErrOrStderr(), "Skipping %s, which has no name in %s.\n", digest, args[0])
		}
		site, err := connect(c)
		if err != nil {
			return err
		}
		return importImages(c, site, contents.Images, rate)
	}
	return c
}

func importImages(c *cobra.Command, site *client.Client, list []*archive.Image, rate int64) error {
	active, status, err := openRegistry(c, site)
	if err != nil {
		return err
	}
	for _, i := range list {
		if i.Size > status.Limit {
			return fmt.Errorf("cannot import %s: it has %s, and the site's registry has space for %s in all, "+
				"%s too little; free disk space, or raise kubernetes.siteRegistry.quota",
				i.Name, bytesize.Binary(i.Size), bytesize.Binary(status.Limit), bytesize.Binary(i.Size-status.Limit))
		}
	}
	if err := checkPlatforms(c.Context(), site, list); err != nil {
		return err
	}
	to, err := depot.Open(c.Context(), "docker://"+active.Host,
		depot.Options{Transport: site.Transport(), Rate: func() int64 { return rate }})
	if err != nil {
		return err
	}
	defer to.Close()
	for _, i := range list {
		if err := i.Push(c.Context(), to, copyProgress(c.ErrOrStderr())); err != nil {
			return err
		}
		fmt.Fprintf(c.OutOrStdout(), "%s is in the site's registry: %s\n", i.Name, i.Digest())
	}
	return nil
}

// checkPlatforms refuses an image that no host can run, such as one that was saved on a laptop with another
// architecture. Its tag would override the upstream image, which runs.
func checkPlatforms(ctx context.Context, site *client.Client, list []*archive.Image) error {
	hosts, _, err := site.Hosts(ctx)
	if err != nil {
		return err
	}
	foreign := slices.DeleteFunc(slices.Clone(list), func(i *archive.Image) bool { return len(i.Platforms) == 0 })
	platform := ""
	for at := 0; at < len(hosts) && len(foreign) > 0; at++ {
		machine, err := site.Inventory(ctx, hosts[at].ID)
		if err != nil && !api.NotFound.In(err) {
			return err
		}
		if err == nil && machine.CPU.Architecture != "" {
			platform = "linux/" + machine.CPU.Architecture
			foreign = slices.DeleteFunc(foreign, func(i *archive.Image) bool {
				return slices.Contains(i.Platforms, platform)
			})
		}
	}
	if len(foreign) == 0 || platform == "" {
		return nil
	}
	return fmt.Errorf("cannot import %s: it is for %s, which no host runs; pull or build it with --platform %s, "+
		"and export it again", foreign[0].Name, cli.Printable(strings.Join(foreign[0].Platforms, ", ")), platform)
}

// openRegistry returns the URL of the active controller and its registry's status, if that accepts pushes. A controller
// without a registry would store images among its releases.
func openRegistry(c *cobra.Command, site *client.Client) (*url.URL, *api.RegistryImages, error) {
	status, err := site.RegistryImages(c.Context())
	if err == nil && !status.Enabled {
		err = errors.New("cannot push images: the site's registry is off; enable kubernetes, and unset " +
			"kubernetes.siteRegistry.disabled, with roost site config --edit")
	}
	active, invalid := url.Parse(site.URL())
	return active, status, cmp.Or(err, invalid)
}
