package command

import (
	"fmt"
	"io"
	"os"
	"reflect"
	"strings"

	"github.com/spf13/cobra"

	"roost/appliance/client"
	"roost/appliance/document"
	"roost/appliance/spec"
)

// hostConfigCommand shows and replaces a host's configuration.
func hostConfigCommand() *cobra.Command {
	var file string
	var follow []string
	config := &cobra.Command{
		Use:   "config HOST",
		Short: "Show or replace a host's configuration",
		Long: "Show a host's configuration as YAML, or replace it with --file. The host applies a new configuration\n" +
			"within seconds.\n\n" +
			"The file replaces the whole configuration. If the file has a revision and the configuration has changed\n" +
			"since, it is refused; a file without a revision, such as one kept in version control, is always accepted.\n" +
			"If new addresses make the controller unreachable, the host rolls back to its previous configuration within\n" +
			"minutes and reports it.\n\n" +
			"Values that differ from roost site config stay as they are when the site's configuration changes. With\n" +
			"--follow, the host returns to the site's values of the given fields.\n\n" +
			"Fields: " + strings.Join(fieldsOf[spec.Config](), ", ") +
			". Leave out fields that the host does not need.",
		Example: "  roost host config controller-0 > config.yaml\n  roost host config controller-0 --file config.yaml\n" +
			"  roost host config worker-0 --follow dns,kubernetes.kubelet",
		Args: Exact(1),

		ValidArgsFunction: first(hosts),
	}
	config.Flags().StringVar(&file, "file", "", "YAML or JSON with the new configuration; - for standard input")
	config.Flags().StringSliceVar(&follow, "follow", nil,
		"return these fields to the site's values; all for every field")
	config.MarkFlagsMutuallyExclusive("file", "follow")
	fields := append(fieldsOf[spec.SiteConfig]()[2:], "all")
	Offer(config, "follow", cobra.FixedCompletions(fields, cobra.ShellCompDirectiveNoFileComp))
	format := OutputFlag(config)
	config.RunE = func(c *cobra.Command, args []string) error {
		site, err := connect(c)
		if err != nil {
			return err
		}
		defer site.Close()
		var out *spec.Config
		switch {
		case len(follow) > 0:
			out, err = site.FollowSite(c.Context(), args[0], follow)
		case file != "":
			want := &spec.Config{}
			if err = readConfig(file, c.InOrStdin(), want, "roost host config"); err == nil {
				out, err = site.Configure(c.Context(), args[0], want)
			}
			if err == nil {
				tellOwn(c, site, out.Hostname)
			}
		default:
			out, err = site.Config(c.Context(), args[0])
		}
		if err != nil {
			return err
		}
		if *format == "table" { // a configuration does not fit into a table
			*format = "yaml"
		}
		return Table{Value: out}.Print(c.OutOrStdout(), *format)
	}
	return config
}

// readConfig reads a configuration. Unknown fields are errors, so that a misspelt field is not ignored.
func readConfig(file string, stdin io.Reader, into any, verb string) error {
	read := func() ([]byte, error) { return os.ReadFile(file) }
	if file == "-" {
		read = func() ([]byte, error) { return io.ReadAll(stdin) }
	}
	text, err := read()
	if err != nil {
		return fmt.Errorf("cannot read configuration: %w", err)
	}
	if err := document.Read(text, into); err != nil {
		return fmt.Errorf("cannot read configuration: %w; %s --help lists the fields", err, verb)
	}
	return nil
}

// fieldsOf returns the names of a configuration's top-level fields.
func fieldsOf[T any]() (names []string) {
	for _, f := range reflect.VisibleFields(reflect.TypeFor[T]()) {
		if name, _, _ := strings.Cut(f.Tag.Get("json"), ","); name != "" && name != "-" {
			names = append(names, name)
		}
	}
	return names
}

// tellOwn says in what a host no longer follows its site. A site whose release knows no configuration of its own says
// nothing.
func tellOwn(c *cobra.Command, site *client.Client, host string) {
	shared, err := site.SiteConfig(c.Context(), 0)
	if err != nil {
		return
	}
	plan, err := site.PlanSite(c.Context(), shared)
	if err != nil {
		return
	}
	for _, h := range plan.Hosts {
		if h.Name == host && len(h.Own) > 0 {
			fmt.Fprintf(c.ErrOrStderr(), "%s; roost site config changes all hosts.\n", ownLine(&h))
		}
	}
}
