package command

import (
	"fmt"
	"net/url"
	"strconv"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/hub/hubclient"
)

func fleetAppsCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "apps [NAME]",
		Short: "Show which version of each application runs where",
		Long: "Count the sites for each application and running version. With NAME, list the sites of that " +
			"application, those with a failure first, with its reason and the events of the pods. The state " +
			"rolled-back means that the application is ready, and that another version has failed.",
		Example: "  roost fleet apps\n  roost fleet apps feeds --select group=shops",
		Args:    cli.Between(0, 1),
	}
	format := cli.OutputFlag(c)
	selector := selectFlag(c)
	c.RunE = withHub(func(c *cobra.Command, hub *hubclient.Client, args []string) error {
		query := url.Values{"select": {*selector}}
		if len(args) == 0 {
			counts, err := hubclient.List[api.ApplicationCount](c.Context(), hub, "/v1/applications", query)
			if err != nil {
				return err
			}
			return applicationCountsTable(counts).Print(c.OutOrStdout(), *format)
		}
		path := "/v1/applications/" + url.PathEscape(args[0]) + "/sites"
		sites, err := hubclient.List[api.SiteApplication](c.Context(), hub, path, query)
		if err != nil {
			return err
		}
		if len(sites) == 0 {
			return api.NotFound.Errorf("cannot find application %q at these sites; see roost fleet apps", args[0])
		}
		if err := applicationSitesTable(sites).Print(c.OutOrStdout(), *format); err != nil || *format != "table" {
			return err
		}
		for _, line := range applicationProblems(sites) {
			fmt.Fprintln(c.OutOrStdout(), cli.Printable(line))
		}
		return nil
	})
	return c
}

func applicationCountsTable(counts []api.ApplicationCount) cli.Table {
	t := cli.Table{Head: []string{"NAME", "RUNNING", "SITES", "STATES", "NOT CONNECTED"}, Value: counts}
	for _, n := range counts {
		t.Rows = append(t.Rows, []string{
			n.Name, n.Running.String(), strconv.Itoa(n.Sites), dash(countsOf(n.States, api.ApplicationConditions()...)),
			strconv.Itoa(n.Stale),
		})
	}
	return t
}

func applicationSitesTable(sites []api.SiteApplication) cli.Table {
	t := cli.Table{Head: []string{"SITE", "STATE", "RUNNING", "ATTEMPTED"}, Value: sites}
	for _, a := range sites {
		state := string(a.Condition())
		if a.Stale {
			state = "was " + state
		}
		attempted := "-"
		if a.Attempted != nil {
			attempted = a.Attempted.String()
		}
		t.Rows = append(t.Rows, []string{a.Site, state, a.Running.String(), attempted})
	}
	return t
}

// applicationProblems returns a paragraph for each site with a reason.
func applicationProblems(sites []api.SiteApplication) (lines []string) {
	for _, a := range sites {
		if a.Reason == "" {
			continue
		}
		lines = append(lines, "", a.Site+": "+a.Reason)
		for _, event := range a.Events {
			lines = append(lines, "  "+event)
		}
	}
	return lines
}
