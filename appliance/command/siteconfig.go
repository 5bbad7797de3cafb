package command

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"roost/appliance/client"
	"roost/appliance/spec"
)

// siteConfigCommand shows and replaces the configuration that all hosts of a site share.
func siteConfigCommand() *cobra.Command {
	var file string
	var edit, dry bool
	c := &cobra.Command{
		Use:   "config",
		Short: "Show or replace the configuration that all hosts of the site share",
		Long: "Show the configuration that all hosts of the site share as YAML, or replace it with --file or --edit,\n" +
			"after showing what changes on which host. Hosts apply it within seconds, and new hosts start with it. Values\n" +
			"that roost host config set on a host stay; roost host config HOST --follow returns them to the site's.\n\n" +
			"A change that one of the hosts cannot apply is refused as a whole. If the file has a revision and the\n" +
			"configuration has changed since, it is refused; a file without a revision is always accepted. Before the first\n" +
			"change, this is the configuration of the site's controller.\n\n" +
			"Fields: " + strings.Join(fieldsOf[spec.SiteConfig](), ", ") + ".",
		Example: "  roost site config > site-config.yaml\n" +
			"  roost site config --file site-config.yaml --dry-run\n" +
			"  roost site config --edit",
		Args: noVerb,
	}
	f := c.Flags()
	f.StringVar(&file, "file", "", "YAML or JSON with the new configuration; - for standard input")
	f.BoolVar(&edit, "edit", false, "edit it in the editor set by VISUAL or EDITOR")
	f.BoolVarP(&dry, "dry-run", "n", false, "only show what would change and restart on which host")
	format := OutputFlag(c)
	c.MarkFlagsMutuallyExclusive("file", "edit")
	c.RunE = func(c *cobra.Command, _ []string) error {
		if dry && file == "" && !edit {
			return &UsageError{c, errors.New("--dry-run needs a new configuration: add --file or --edit")}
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
			return editConfig(c, have, "all hosts of the site", "roost site config", change.make)
		case file != "":
			want := &spec.SiteConfig{}
			if err := readConfig(file, c.InOrStdin(), want, "roost site config"); err != nil {
				return err
			}
			return change.make(want)
		}
		return showSiteConfig(c, site, 0, *format)
	}
	c.AddCommand(siteHistory(), siteRestore())
	return c
}

// showSiteConfig prints the site's configuration, and in the table format also which hosts differ from it.
func showSiteConfig(c *cobra.Command, site *client.Client, revision int64, format string) error {
	config, err := site.SiteConfig(c.Context(), revision)
	if err != nil {
		return err
	}
	if format != "table" { // a configuration does not fit into a table
		return Table{Value: config}.Print(c.OutOrStdout(), format)
	}
	if err := (Table{Value: config}).Print(c.OutOrStdout(), "yaml"); err != nil || revision != 0 {
		return err
	}
	plan, err := site.PlanSite(c.Context(), config)
	if err != nil {
		return err
	}
	for _, line := range keptLines(plan) {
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

// make prints what a new configuration changes, and applies it unless this is a dry run.
func (s *siteChange) make(want *spec.SiteConfig) error {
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
		return Table{Value: config}.Print(c.OutOrStdout(), format)
	}
	_, err := fmt.Fprintf(c.OutOrStdout(), "The site's configuration is now revision %d.\n", config.Revision)
	return err
}

func siteHistory() *cobra.Command {
	c := &cobra.Command{
		Use:   "history [REVISION]",
		Short: "List the revisions of the site's configuration, or show one",
		Long: "List the revisions of the site's configuration, the newest first, or show one. A revision is a position in\n" +
			"the site's store, so revisions rise in irregular steps. ORDER counts those that are kept, the last 50.",
		Args: cobra.MaximumNArgs(1),

		ValidArgsFunction: first(siteRevisions),
	}
	format := OutputFlag(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		var revision int64
		if len(args) > 0 {
			var err error
			if revision, err = parseRevision(c, args[0]); err != nil {
				return err
			}
		}
		site, err := connect(c)
		if err != nil {
			return err
		}
		defer site.Close()
		if revision != 0 {
			return showSiteConfig(c, site, revision, *format)
		}
		list, err := site.SiteRevisions(c.Context())
		if err != nil {
			return err
		}
		t := Table{Head: []string{"REVISION", "ORDER", "TIME", "BY", "NOTE"}, Value: list}
		for n, r := range list {
			note := r.Note
			if note == "" {
				note = "-"
			}
			when := r.Time.Local().Format(time.DateTime)
			order := fmt.Sprintf("%d of %d", len(list)-n, len(list))
			t.Rows = append(t.Rows, []string{strconv.FormatInt(r.Revision, 10), order, when, r.By, note})
		}
		return t.Print(c.OutOrStdout(), *format)
	}
	return c
}

func siteRestore() *cobra.Command {
	var dry bool
	c := &cobra.Command{
		Use:   "restore REVISION",
		Short: "Restore an earlier configuration of the site, after showing what changes",
		Long: "Restore an earlier configuration of the site, after showing what changes on which host. It becomes a new\n" +
			"revision. Hosts keep the values in which they differ from the site. roost site config history lists the\n" +
			"revisions that can be restored.",
		Args: Exact(1),

		ValidArgsFunction: first(siteRevisions),
	}
	c.Flags().BoolVarP(&dry, "dry-run", "n", false, "only show what would change and restart on which host")
	format := OutputFlag(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		revision, err := parseRevision(c, args[0])
		if err != nil {
			return err
		}
		site, err := connect(c)
		if err != nil {
			return err
		}
		defer site.Close()
		plan, err := site.PlanRestoreSite(c.Context(), revision)
		if err != nil {
			return err
		}
		if dry {
			return printPlan(c.OutOrStdout(), plan, *format)
		}
		if err := printPlan(c.ErrOrStderr(), plan, "table"); err != nil {
			return err
		}
		out, err := site.RestoreSite(c.Context(), revision)
		if err != nil {
			return err
		}
		return printReplaced(c, out, *format)
	}
	return c
}

func parseRevision(c *cobra.Command, text string) (int64, error) {
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil || n < 1 {
		return 0, &UsageError{c, fmt.Errorf("%q is not a revision; roost site config history lists them", text)}
	}
	return n, nil
}

// siteRevisions completes the revisions of the site's configuration.
func siteRevisions(c *cobra.Command, _ []string, _ string) ([]string, cobra.ShellCompDirective) {
	directive := cobra.ShellCompDirectiveNoFileComp | cobra.ShellCompDirectiveKeepOrder
	return ofSite(c, func(ctx context.Context, site *client.Client) (names []string, err error) {
		list, err := site.SiteRevisions(ctx)
		for _, r := range list {
			names = append(names, strconv.FormatInt(r.Revision, 10))
		}
		return names, err
	}), directive
}
