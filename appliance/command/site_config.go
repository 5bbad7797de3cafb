package command

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"roost/appliance/cli"
	"roost/appliance/client"
	"roost/appliance/command/reference"
	"roost/appliance/spec"
)

// siteConfigCommand shows and replaces the configuration that all hosts of a site share.
func siteConfigCommand() *cobra.Command {
	var file string
	var edit, dry bool
	c := &cobra.Command{
		Use:   "config",
		Short: "Show or replace the configuration that all hosts share",
		Long: "Show the site configuration, which all hosts share, as YAML, or replace it with --file or --edit. " +
			"The command first shows the changes for each host. Hosts apply a new configuration within seconds, " +
			"and new hosts start with it. Overrides set with roost host config persist; roost host config HOST " +
			"--follow resets them.\n\n" +
			"The file replaces the entire configuration: omitted fields are removed, except for passwords, network, " +
			"services, fencing and updates.\n\n" +
			"If any host cannot apply a change, the entire change is rejected. If the file has a revision and the " +
			"configuration has changed since, the file is rejected. A file without a revision skips this check. " +
			"Until the first change, the site configuration is that of the site's controller.\n\n" +
			"The top-level fields follow. Run roost schema site-config for the nested ones.\n\n" +
			reference.SiteConfigHelp(),
		Example: "  roost site config > site-config.yaml\n" +
			"  roost site config --file site-config.yaml --dry-run\n" +
			"  roost site config --edit",
		Args: cli.NoArgs,
	}
	f := c.Flags()
	f.StringVar(&file, "file", "", "YAML or JSON file with the new configuration; - reads standard input")
	f.BoolVar(&edit, "edit", false, "edit the configuration in $VISUAL or $EDITOR")
	f.BoolVarP(&dry, "dry-run", "n", false, "only show the changes and restarts for each host")
	format := cli.OutputFlag(c)
	c.MarkFlagsMutuallyExclusive("file", "edit")
	c.RunE = func(c *cobra.Command, _ []string) error {
		if dry && file == "" && !edit {
			return cli.Usage(c, errors.New("--dry-run needs a new configuration: add --file or --edit"))
		}
		site, err := connect(c)
		if err != nil {
			return err
		}
		defer site.Close()
		change := &siteChange{command: c, site: site, dry: dry, format: *format}
		switch {
		case edit:
			have, err := site.SiteConfig(c.Context(), 0)
			if err != nil {
				return err
			}
			return editConfig(c, have, "all hosts of the site", "roost site config", change.apply)
		case file != "":
			return applyFile(c, file, "roost site config", change.apply)
		}
		return showSiteConfig(c, site, 0, *format)
	}
	c.AddCommand(siteConfigHistoryCommand(), siteConfigRestoreCommand())
	return c
}

// showSiteConfig prints the site configuration. In the table format, it appends the host overrides as comments.
func showSiteConfig(c *cobra.Command, site *client.Client, revision int64, format string) error {
	config, err := site.SiteConfig(c.Context(), revision)
	if err != nil {
		return err
	}
	if format != "table" { // a configuration does not fit into a table
		return cli.Table{Value: config}.Print(c.OutOrStdout(), format)
	}
	if err := (cli.Table{Value: config}).Print(c.OutOrStdout(), "yaml"); err != nil || revision != 0 {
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

// siteChange replaces the site's configuration.
type siteChange struct {
	command *cobra.Command
	site    *client.Client
	dry     bool
	format  string
}

// apply prints the changes of a new configuration, and applies it unless this is a dry run.
func (s *siteChange) apply(want *spec.SiteConfig) error {
	ctx := s.command.Context()
	plan, err := s.site.PlanSite(ctx, want)
	if err != nil {
		return err
	}
	if s.dry {
		return printPlan(s.command.OutOrStdout(), plan, s.format)
	}
	if err := printPlan(s.command.ErrOrStderr(), plan, "table"); err != nil {
		return err
	}
	next := *want
	next.Revision = plan.Revision // apply exactly what was shown
	out, err := s.site.ConfigureSite(ctx, &next)
	if err != nil {
		return err
	}
	return printReplaced(s.command, out, s.format)
}

func printReplaced(c *cobra.Command, config *spec.SiteConfig, format string) error {
	if format != "table" {
		return cli.Table{Value: config}.Print(c.OutOrStdout(), format)
	}
	_, err := fmt.Fprintf(c.OutOrStdout(), "The site's configuration is now revision %d.\n", config.Revision)
	return err
}
