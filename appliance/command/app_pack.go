package command

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"roost/appliance/cli"
	"roost/appliance/command/packer"
	"roost/appliance/component/registry/pack"
	"roost/images/bytesize"
)

// packOptions holds the flags of roost app pack.
type packOptions struct {
	name, out, update        string
	values, images, archives []string
	platforms                []string
	push                     packagePush
}

func appPackCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "pack CHART",
		Short: "Pack a Helm chart with its container images",
		Long: "Pack a chart with its images, and print the name and digest of the package. CHART is a directory or a " +
			".tgz file. The command renders it with the program helm, and packs the images of all its pods, also " +
			"those of hooks and subcharts, but not those of tests. An image comes from an archive of --from, or else " +
			"from its registry, with the credentials of docker login. The values only select the images, and are " +
			"not packed. The same chart and images give the same digest.\n\n" +
			"--update names a site's configuration, or a file of a fleet's directory. The command renders the chart " +
			"with the application's values in it, also with those of each group and site. After the package is sent, " +
			"it replaces the field package, and nothing else.",
		Example: "  roost app pack feeds --push hub --update fleet/fleet.yaml\n" +
			"  roost app pack feeds-1.0.0.tgz --values shop.yaml --from images.tar --out feeds.package",
		Args: cli.Exact(1),
	}
	o := &packOptions{}
	f := c.Flags()
	f.StringVar(&o.out, "out", "", "write the package to this `file`, for roost app push")
	f.Var(cli.Choice(&o.push.to, packageDestinations()), "push", "send the package to the hub or to the site")
	f.StringVar(&o.update, "update", "", "use the application's values in this `file`, and set its package there")
	f.StringVar(&o.name, "name", "", "name of the application (default: that of the chart, or the one that has it)")
	f.StringArrayVarP(&o.values, "values", "f", nil, "`file` with values of the chart; may be repeated")
	f.StringArrayVar(&o.images, "image", nil,
		"also pack the image of this `name`, such as one that an operator starts; may be repeated")
	f.StringArrayVar(&o.archives, "from", nil,
		"take images from this `archive`, or from NAME=FILE if its image has no name; may be repeated")
	f.StringSliceVar(&o.platforms, "platform", []string{"linux/amd64"}, "platforms of the hosts, separated by commas")
	o.push.defineRate(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		if err := o.check(c); err != nil {
			return cli.Usage(c, err)
		}
		return o.run(c, args[0])
	}
	return c
}

func (o *packOptions) check(c *cobra.Command) error {
	switch {
	case o.out == "" && o.push.to == "":
		return errors.New("want --out FILE, --push hub or --push site")
	case len(o.platforms) == 0:
		return errors.New("want a platform, such as linux/amd64")
	case slices.Contains(o.values, "-"):
		return errors.New("cannot read values from standard input; name a file")
	}
	return o.push.check(c)
}

func (o *packOptions) run(c *cobra.Command, path string) error {
	helm, err := packer.FindHelm()
	if err != nil {
		return err
	}
	chart, err := helm.ReadChart(c.Context(), path)
	if err != nil {
		return err
	}
	defer chart.Close()
	if err := o.checkFiles(chart); err != nil {
		return err
	}
	entry, variants, err := o.readEntry(chart.Name)
	if err != nil {
		return err
	}
	sources, err := packer.OpenSources(o.archives)
	if err != nil {
		return err
	}
	defer sources.Close()
	p, content, err := packer.Pack(c.Context(), packer.Request{
		Helm: helm, Chart: chart, Variants: variants, ValueFiles: o.values, Extra: o.images, Platforms: o.platforms,
		Sources: sources,
		Warn:    func(text string) { fmt.Fprintln(c.ErrOrStderr(), "warning:", cli.Printable(text)) },
	})
	if err != nil {
		return err
	}
	printPackage(c, p, sources)
	if err := o.deliver(c, p, content); err != nil {
		return err
	}
	if err := updateEntry(c, entry, p.Ref()); err != nil {
		return err
	}
	_, err = fmt.Fprintln(c.OutOrStdout(), p.Ref())
	return err
}

// checkFiles refuses an output that is not a package, and files that must not travel in the chart.
func (o *packOptions) checkFiles(chart *packer.Chart) error {
	for _, file := range append([]string{o.out, o.update}, o.values...) {
		if file != "" && chart.Contains(file) {
			return fmt.Errorf("cannot pack %s: %s would become a part of it; move it, or list it in .helmignore",
				chart.Name, file)
		}
	}
	if o.out == "" {
		return nil
	}
	return packer.Output().Check(o.out)
}

// readEntry returns the entry of --update, or nil, and the ways in which the chart is installed.
func (o *packOptions) readEntry(chart string) (*packer.Entry, []packer.Variant, error) {
	if o.update == "" {
		return nil, []packer.Variant{{Name: cmp.Or(o.name, chart)}}, nil
	}
	entry, err := packer.ReadEntry(o.update, o.name, chart)
	if err != nil {
		return nil, nil, err
	}
	variants, err := entry.Variants()
	return entry, variants, err
}

func printPackage(c *cobra.Command, p *pack.Package, sources *packer.Sources) {
	w := c.ErrOrStderr()
	fmt.Fprintf(w, "Packing %s %s, %s in all.\n", p.Chart.Name, p.Chart.Version, bytesize.Decimal(p.Size()))
	for _, i := range p.Images {
		size := int64(0)
		for _, b := range i.Blobs {
			size += b.Size
		}
		fmt.Fprintf(w, "  %s (%.12s, %s) from %s\n", i.Name, i.Digest.Hex(), bytesize.Decimal(size), sources.Place(i))
	}
}

// deliver writes and sends a package. It downloads each layer at most once.
func (o *packOptions) deliver(c *cobra.Command, p *pack.Package, content pack.Source) error {
	if o.out == "" {
		return o.push.send(c, p, content)
	}
	if err := packer.Write(c.Context(), o.out, p, content, packageProgress(c, p)); err != nil {
		return err
	}
	fmt.Fprintf(c.ErrOrStderr(), "Wrote %s.\n", o.out)
	if o.push.to == "" {
		return nil
	}
	_, err := o.push.sendFile(c, o.out)
	return err
}

func updateEntry(c *cobra.Command, entry *packer.Entry, ref pack.Ref) error {
	if entry == nil {
		return nil
	}
	changed, err := entry.Update(ref)
	if changed {
		fmt.Fprintf(c.ErrOrStderr(), "Set the package of %s in %s.\n", entry.Name, entry.File)
	} else if err == nil {
		printUnchanged(c, entry.File+" has this package already")
	}
	return err
}
