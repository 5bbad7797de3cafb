package command

import (
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/client"
	"roost/appliance/command/reference"
	"roost/appliance/spec"
)

// siteConfigCommand shows and changes the configuration that all hosts of a site share.
func siteConfigCommand() *cobra.Command {
	var file configFile
	var edit bool
	var change siteChange
	c := &cobra.Command{
		Use:   "config",
		Short: "Show or change the configuration that all hosts share",
		Long: "Show the site configuration, which all hosts share, as YAML, or change it with --file or --edit. " +
			"The command first shows the changes for each host. Hosts apply a new configuration within seconds, " +
			"and new hosts start with it. Overrides set with roost host config persist; roost host config HOST " +
			"--follow resets them.\n\n" +
			fileRuleHelp + " So does releasing an update that waits for its window.\n\n" +
			"If any host cannot apply a change, the entire change is rejected. If the file has a revision and the " +
			"configuration has changed since, the file is rejected. A file without a revision skips this check. " +
			"Until the first change, the site configuration is that of the site's controller.\n\n" +
			"The top-level fields follow. Run roost schema site-config for the nested ones.",
		Example: "  roost site config --file dns.yaml\n" +
			"  roost site config > site-config.yaml\n" +
			"  roost site config --file site-config.yaml --replace --dry-run\n" +
			"  roost site config --edit",
		Args: cli.NoArgs,
	}
	cli.Appendix(c, reference.SiteConfigHelp)
	f := c.Flags()
	file.define(c)
	f.BoolVar(&edit, "edit", false, "edit the configuration in $VISUAL or $EDITOR")
	change.define(c)
	c.MarkFlagsMutuallyExclusive("file", "edit")
	c.RunE = func(c *cobra.Command, _ []string) error {
		if err := file.check(c); err != nil {
			return err
		}
		if change.dry && file.path == "" && !edit {
			return cli.Usage(c, errors.New("--dry-run needs a new configuration: add --file or --edit"))
		}
		site, err := connect(c)
		if err != nil {
			return err
		}
		defer site.Close()
		change.site = site
		switch {
		case edit:
			have, err := change.current()
			if err != nil {
				return err
			}
			return editConfig(c, have.Known(), "all hosts of the site", "roost site config",
				func(want *spec.SiteConfig) error { return change.apply(want.AsEditOf(have)) })
		case file.path != "":
			return applyConfigFile(c, file, change.current, change.apply)
		}
		return showSiteConfig(c, site, 0, *change.format)
	}
	c.AddCommand(siteConfigSetCommand(), siteConfigUnsetCommand(), siteConfigHistoryCommand(),
		siteConfigRestoreCommand())
	return c
}

// showSiteConfig prints the site configuration. In the table format, it appends the host overrides as comments.
func showSiteConfig(c *cobra.Command, site *client.Client, revision int64, format string) error {
	config, err := site.SiteConfig(c.Context(), revision)
	if err != nil {
		return err
	}
	if format != "table" { // a configuration does not fit into a table
		return cli.Table{Value: config.Known()}.Print(c.OutOrStdout(), format)
	}
	if err := (cli.Table{Value: config.Known()}).Print(c.OutOrStdout(), "yaml"); err != nil || revision != 0 {
		return err
	}
	plan, err := site.PlanSite(c.Context(), config)
	if err != nil {
		return err
	}
	for _, line := range overrideLines(plan) {
		fmt.Fprintln(c.OutOrStdout(), "# "+line)
	}
	return nil
}

// siteChange changes the site's configuration.
type siteChange struct {
	command  *cobra.Command
	site     *client.Client
	dry, yes bool
	format   *string
}

func (s *siteChange) define(c *cobra.Command) {
	c.Flags().BoolVarP(&s.dry, "dry-run", "n", false, "only show the changes and restarts for each host")
	c.Flags().BoolVar(&s.yes, "yes", false, "do not ask before a removal, or before releasing a waiting update")
	s.command = c
	s.format = cli.OutputFlag(c)
}

func (s *siteChange) current() (*spec.SiteConfig, error) {
	return s.site.SiteConfig(s.command.Context(), 0)
}

func (s *siteChange) apply(want *spec.SiteConfig) error {
	ctx := s.command.Context()
	plan, err := s.site.PlanSite(ctx, want)
	if err != nil {
		return err
	}
	return s.execute(plan, func() (*spec.SiteConfig, error) {
		next := *want
		next.Revision = plan.Revision // apply exactly what was shown
		return s.site.ApplySite(ctx, &next, plan)
	})
}

// execute prints a plan, and calls send unless this is a dry run or the operator declines.
func (s *siteChange) execute(plan *api.ConfigPlan, send func() (*spec.SiteConfig, error)) error {
	out := s.command.OutOrStdout()
	if s.dry {
		return reportDryRun(s.command, plan, *s.format)
	}
	if err := printPlan(s.command.ErrOrStderr(), plan, "table"); err != nil {
		return err
	}
	if err := confirmPlan(s.command, s.yes, plan); err != nil {
		return err
	}
	config, err := send()
	switch {
	case err != nil:
	case *s.format != "table":
		err = cli.Table{Value: config.Known()}.Print(out, *s.format)
	default:
		err = printRevision(out, "The site's configuration", plan, config.Revision)
	}
	return err
}

// printRevision reports the result of a change of a configuration.
func printRevision(w io.Writer, subject string, plan *api.ConfigPlan, revision int64) error {
	state := "is now"
	effect := ""
	switch {
	case cancelsEnforcement(plan):
		state = "keeps firewall.mode=audit, at"
		effect = " The enforcement after the audit is canceled."
	case plan.Revision == revision:
		state = "is unchanged, at"
	}
	_, err := fmt.Fprintf(w, "%s %s revision %d.%s\n", subject, state, revision, effect)
	return err
}

// cancelsEnforcement reports whether a plan removes the enforcement of the firewall although no mode changes.
func cancelsEnforcement(plan *api.ConfigPlan) bool {
	changes := slices.Clone(plan.Changes)
	for _, h := range plan.Hosts {
		changes = append(changes, h.Changes...)
	}
	ofMode := func(c api.FieldChange) bool { return c.Field == "firewall" || c.Field == "firewall.mode" }
	return slices.Contains(plan.Removes, "firewall.enforce") && !slices.ContainsFunc(changes, ofMode)
}
