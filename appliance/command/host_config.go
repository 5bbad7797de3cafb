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
	"roost/appliance/command/configfile"
	"roost/appliance/command/reference"
	"roost/appliance/spec"
)

// hostConfigCommand shows and changes a host's configuration.
func hostConfigCommand() *cobra.Command {
	var file configFile
	var network string
	var follow []string
	var edit, retry bool
	var change hostChange
	config := &cobra.Command{
		Use:   "config HOST",
		Short: "Show or change a host's configuration",
		Long: "Show a host's configuration as YAML, or change it with --file or --edit. The command first shows " +
			"which fields change and which services restart. The host applies a new configuration within " +
			"seconds.\n\n" +
			fileRuleHelp + " Use --network to replace only the network.\n\n" +
			"If the file has a revision and the configuration has changed since, the file is rejected. " +
			"A file without a revision, such as one kept in version control, skips this check. A change of " +
			"interfaces is applied on trial: unless full-size packets reach the site over a new connection, the " +
			"host rolls it back after a minute.\n\n" +
			"Values that differ from roost site config are overrides, which persist when the site configuration " +
			"changes. Use --follow to reset fields to the site's values.\n\n" +
			"The top-level fields follow. Run roost schema host-config for the nested ones.",
		Example: "  roost host config controller-0 --edit\n" +
			"  roost host config controller-0 > config.yaml\n" +
			"  roost host config controller-0 --file config.yaml --replace --dry-run\n" +
			"  roost host config worker-0 --follow dns,kubernetes.kubelet",
		Args: oneHost,

		ValidArgsFunction: cli.FirstArg(completeHosts),
	}
	cli.Appendix(config, reference.HostConfigHelp)
	f := config.Flags()
	file.define(config)
	f.StringVar(&network, "network", "", "file with only network or subnetAddresses, such as one of netplan")
	f.BoolVar(&edit, "edit", false, "edit the configuration in $VISUAL or $EDITOR")
	f.StringSliceVar(&follow, "follow", nil, "reset these fields to the site's values; all resets every field")
	f.BoolVar(&retry, "retry", false, "try a configuration again that the host has rolled back")
	config.MarkFlagsMutuallyExclusive("file", "network", "edit", "follow", "retry")
	fields := append(configfile.Fields[spec.SiteConfig]()[2:], "all")
	cli.Offer(config, "follow", cobra.FixedCompletions(fields, cobra.ShellCompDirectiveNoFileComp))
	change.define(config)
	config.RunE = func(c *cobra.Command, args []string) error {
		if err := file.check(c); err != nil {
			return err
		}
		if change.dry && file.path+network == "" && !edit && !retry && len(follow) == 0 {
			return cli.Usage(c, errors.New("--dry-run needs a new configuration: add --file, --edit or --follow"))
		}
		for _, field := range follow {
			if top, _, _ := strings.Cut(field, "."); !slices.Contains(fields, top) {
				return cli.Usage(c, fmt.Errorf("cannot use --follow %q: want %s", field, cli.Either(fields)))
			}
		}
		if err := change.connect(args[0]); err != nil {
			return err
		}
		defer change.site.Close()
		switch {
		case len(follow) > 0:
			return change.follow(follow)
		case network != "":
			return configfile.Apply(c, network, "roost host config", change.replaceNetwork)
		case file.path != "":
			return applyConfigFile(c, file, change.current, change.replace)
		}
		have, err := change.current()
		if err == nil && retry {
			return change.replace(have)
		}
		if err == nil && edit {
			return editConfig(c, have.Known(), "host "+have.Hostname, "roost host config "+have.Hostname,
				func(want *spec.Config) error { return change.replace(want.AsEditOf(have)) })
		}
		return change.print(have, err)
	}
	config.AddCommand(hostConfigSetCommand(), hostConfigUnsetCommand(), hostConfigHistoryCommand(),
		hostConfigRestoreCommand())
	return config
}

// oneHost accepts the name of a host, and recognizes a subcommand that follows it.
func oneHost(c *cobra.Command, args []string) error {
	for _, sub := range c.Commands() {
		if len(args) > 1 && sub.Name() == args[1] {
			return cli.Usage(c, fmt.Errorf("want the command first, as in roost host config %s %s", args[1], args[0]))
		}
	}
	return cli.Exact(1)(c, args)
}

// hostChange changes the configuration of a host.
type hostChange struct {
	command *cobra.Command
	site    *client.Client
	host    string
	dry     bool
	force   bool
	yes     bool
	partial bool // the operator gave only a part of the configuration, so the result is not printed in full
	format  *string
}

func (h *hostChange) define(c *cobra.Command) {
	c.Flags().BoolVarP(&h.dry, "dry-run", "n", false, "only show the changes and restarts")
	c.Flags().BoolVar(&h.force, "force", false, "change interfaces or vote even if the site needs this host for quorum")
	c.Flags().BoolVar(&h.yes, "yes", false, "do not ask before the host loses a component or a protection")
	h.command = c
	h.format = cli.OutputFlag(c)
}

func (h *hostChange) connect(host string) (err error) {
	h.host = host
	h.site, err = connect(h.command)
	return err
}

func (h *hostChange) current() (*spec.Config, error) {
	return h.site.Config(h.command.Context(), h.host)
}

// modify replaces the configuration with a changed copy.
func (h *hostChange) modify(change func(*spec.Config) error) error {
	have, err := h.current()
	if err != nil {
		return err
	}
	want, err := editedCopy(have, change)
	if err != nil {
		return err
	}
	return h.replace(want.AsEditOf(have))
}

// replaceNetwork changes nothing but the network. As in an approval, a section without subnets has those of the site.
func (h *hostChange) replaceNetwork(own *spec.HostNetwork) error {
	site, err := h.site.SiteConfig(h.command.Context(), 0)
	if err != nil {
		return err
	}
	h.partial = true
	return h.modify(func(want *spec.Config) error {
		if !own.Network.IsEmpty() && own.Network.Subnets == nil {
			own.Network.Subnets = cmp.Or(want.Network, site.Network, &spec.Network{}).Subnets
		}
		want.Network = cmp.Or(own.Network, want.Network)
		if own.SubnetAddresses != nil {
			want.SubnetAddresses = own.SubnetAddresses
		}
		return nil
	})
}

func (h *hostChange) replace(want *spec.Config) error {
	ctx := h.command.Context()
	plan, err := h.site.PlanConfig(ctx, h.host, want)
	// Sending an unchanged configuration would retry a network that the host has rolled back.
	unchanged := err == nil && h.partial && len(plan.Hosts[0].Changes) == 0 && len(plan.Removes) == 0
	if unchanged {
		plan.Hosts[0].Warnings = nil
	}
	if err := h.review(plan, err); err != nil || h.dry {
		return err
	}
	if unchanged {
		have, err := h.site.Config(ctx, h.host)
		return h.report(plan, have, err)
	}
	next := *want
	next.Revision = cmp.Or(plan.Revision, want.Revision) // apply exactly what was shown
	out, err := h.site.ApplyConfig(ctx, h.host, &next, plan, h.force)
	return h.report(plan, out, err)
}

// report prints the result of a change.
func (h *hostChange) report(plan *api.ConfigPlan, config *spec.Config, err error) error {
	if err != nil || !h.partial || *h.format != "table" {
		return h.print(config, err)
	}
	return printRevision(h.command.OutOrStdout(), "The configuration of "+config.Hostname, plan, config.Revision)
}

func (h *hostChange) follow(fields []string) error {
	ctx := h.command.Context()
	plan, err := h.site.PlanFollowSite(ctx, h.host, fields)
	if err := h.review(plan, err); err != nil || h.dry {
		return err
	}
	return h.print(h.site.ApplyFollowSite(ctx, h.host, fields, plan))
}

// review prints a plan to stdout for a dry run. Otherwise it prints it to stderr, and asks for any confirmation that it
// needs.
func (h *hostChange) review(plan *api.ConfigPlan, err error) error {
	switch {
	case err != nil:
		return err
	case h.dry:
		return reportDryRun(h.command, plan, *h.format)
	}
	if err := printPlan(h.command.ErrOrStderr(), plan, "table"); err != nil {
		return err
	}
	return confirmPlan(h.command, h.yes, plan)
}

func (h *hostChange) print(config *spec.Config, err error) error {
	if err != nil {
		return err
	}
	format := *h.format
	if format == "table" { // a configuration does not fit into a table
		format = "yaml"
	}
	return cli.Table{Value: config.Known()}.Print(h.command.OutOrStdout(), format)
}
