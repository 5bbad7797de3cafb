package command

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/client"
	"roost/appliance/command/reference"
	"roost/appliance/spec"
)

// hostConfigCommand shows and replaces a host's configuration.
func hostConfigCommand() *cobra.Command {
	var file string
	var follow []string
	var edit, dry, force, retry bool
	config := &cobra.Command{
		Use:   "config HOST",
		Short: "Show or replace a host's configuration",
		Long: "Show a host's configuration as YAML, or replace it with --file or --edit. The command first shows " +
			"which fields change and which services restart. The host applies a new configuration within " +
			"seconds.\n\n" +
			"The file replaces the entire configuration: omitted fields are removed from the host, except for " +
			"passwords, hostname, network, devices, siteAddresses and subnetAddresses. " +
			"If the file has a revision and the configuration has changed since, the file is rejected. " +
			"A file without a revision, such as one kept in version control, skips this check. A change of " +
			"interfaces is applied on trial: unless full-size packets reach the site over a new connection, the " +
			"host rolls it back after a minute.\n\n" +
			"Values that differ from roost site config are overrides, which persist when the site configuration " +
			"changes. Use --follow to reset fields to the site's values.\n\n" +
			"The top-level fields follow; omit those that the host does not need. Run roost schema host-config " +
			"for the nested ones.\n\n" + reference.HostConfigHelp(),
		Example: "  roost host config controller-0 --edit\n" +
			"  roost host config controller-0 > config.yaml\n" +
			"  roost host config controller-0 --file config.yaml --dry-run\n" +
			"  roost host config worker-0 --follow dns,kubernetes.kubelet",
		Args: cli.Exact(1),

		ValidArgsFunction: cli.FirstArg(completeHosts),
	}
	f := config.Flags()
	f.StringVar(&file, "file", "", "YAML or JSON file with the new configuration; - reads standard input")
	f.BoolVar(&edit, "edit", false, "edit the configuration in $VISUAL or $EDITOR")
	f.StringSliceVar(&follow, "follow", nil, "reset these fields to the site's values; all resets every field")
	f.BoolVarP(&dry, "dry-run", "n", false, "only show the changes and restarts")
	f.BoolVar(&force, "force", false, "change interfaces or vote even if the site needs this host for quorum")
	f.BoolVar(&retry, "retry", false, "try a configuration again that the host has rolled back")
	config.MarkFlagsMutuallyExclusive("file", "edit", "follow", "retry")
	fields := append(fieldsOf[spec.SiteConfig]()[2:], "all")
	cli.Offer(config, "follow", cobra.FixedCompletions(fields, cobra.ShellCompDirectiveNoFileComp))
	format := cli.OutputFlag(config)
	config.RunE = func(c *cobra.Command, args []string) error {
		if dry && file == "" && !edit && !retry && len(follow) == 0 {
			return cli.Usage(c, errors.New("--dry-run needs a new configuration: add --file, --edit or --follow"))
		}
		for _, field := range follow {
			if top, _, _ := strings.Cut(field, "."); !slices.Contains(fields, top) {
				return cli.Usage(c, fmt.Errorf("cannot use --follow %q: want %s", field, cli.Either(fields)))
			}
		}
		site, err := connect(c)
		if err != nil {
			return err
		}
		defer site.Close()
		change := &hostChange{command: c, site: site, host: args[0], dry: dry, force: force, format: *format}
		switch {
		case len(follow) > 0:
			return change.follow(follow)
		case file != "":
			return applyFile(c, file, "roost host config", change.replace)
		}
		have, err := site.Config(c.Context(), args[0])
		if err == nil && retry {
			return change.replace(have)
		}
		if err == nil && edit {
			return editConfig(c, have, "host "+have.Hostname, "roost host config "+have.Hostname, change.replace)
		}
		return change.print(have, err)
	}
	return config
}

// hostChange changes the configuration of a host.
type hostChange struct {
	command *cobra.Command
	site    *client.Client
	host    string
	dry     bool
	force   bool
	format  string
}

func (h *hostChange) replace(want *spec.Config) error {
	ctx := h.command.Context()
	plan, err := h.site.PlanConfig(ctx, h.host, want)
	if err := h.show(plan, err); err != nil || h.dry {
		return err
	}
	next := *want
	next.Revision = cmp.Or(plan.Revision, want.Revision) // apply exactly what was shown
	if h.force {
		return h.print(h.site.ForceConfigure(ctx, h.host, &next))
	}
	return h.print(h.site.Configure(ctx, h.host, &next))
}

func (h *hostChange) follow(fields []string) error {
	ctx := h.command.Context()
	if err := h.show(h.site.PlanFollowSite(ctx, h.host, fields)); err != nil || h.dry {
		return err
	}
	return h.print(h.site.FollowSite(ctx, h.host, fields))
}

// show prints a plan, to stdout for a dry run and to stderr otherwise. A controller before Roost 0.3 cannot plan
// host changes, which does not prevent the change itself.
func (h *hostChange) show(plan *api.ConfigPlan, err error) error {
	if api.NotFound.In(err) {
		if _, err := h.site.Config(h.command.Context(), h.host); err != nil || !h.dry {
			return err
		}
		return fmt.Errorf("%w; --dry-run needs Roost 0.3 or later on the controllers", err)
	}
	switch {
	case err != nil:
		return err
	case h.dry:
		return printPlan(h.command.OutOrStdout(), plan, h.format)
	}
	return printPlan(h.command.ErrOrStderr(), plan, "table")
}

func (h *hostChange) print(config *spec.Config, err error) error {
	if err != nil {
		return err
	}
	format := h.format
	if format == "table" { // a configuration does not fit into a table
		format = "yaml"
	}
	return cli.Table{Value: config}.Print(h.command.OutOrStdout(), format)
}
