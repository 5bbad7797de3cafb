package command

import (
	"fmt"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"roost/appliance/cli"
)

func siteConfigHistoryCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "history [REVISION]",
		Short: "List the revisions of the site configuration, or show one",
		Long: "List the revisions of the site configuration, newest first, or show one. A revision is a position in " +
			"the site's store, so revision numbers are not consecutive. The site keeps the last 50 revisions, and " +
			"ORDER numbers them.",
		Args: cobra.MaximumNArgs(1),

		ValidArgsFunction: cli.FirstArg(completeRevisions),
	}
	format := cli.OutputFlag(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		var revision int64
		if len(args) > 0 {
			var err error
			revision, err = parseRevision(c, args[0], "site config history")
			if err != nil {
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
		t := cli.Table{Head: []string{"REVISION", "ORDER", "TIME", "BY", "NOTE"}, Value: list}
		for n, r := range list {
			note := r.Note
			if note == "" {
				note = "-"
			}
			when := "-"
			if !r.Time.IsZero() {
				when = r.Time.Local().Format(time.DateTime)
			}
			order := fmt.Sprintf("%d of %d", len(list)-n, len(list))
			t.Rows = append(t.Rows, []string{strconv.FormatInt(r.Revision, 10), order, when, r.By, note})
		}
		return t.Print(c.OutOrStdout(), *format)
	}
	return c
}

// parseRevision parses an argument. history is the command that lists the revisions.
func parseRevision(c *cobra.Command, text, history string) (int64, error) {
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil || n < 1 {
		return 0, cli.Usage(c, fmt.Errorf("%q is not a revision; roost %s lists them", text, history))
	}
	return n, nil
}
