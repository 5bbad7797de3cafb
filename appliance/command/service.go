package command

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/client"
)

// Service returns the roost service command.
func Service() *cobra.Command {
	return cli.Noun("service", "Manage service groups",
		append([]*cobra.Command{serviceListCommand(), serviceShowCommand()}, serviceRequestCommands()...)...)
}

func serviceListCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "list", Aliases: []string{"ls"}, Short: "List service groups and their hosts", Args: cli.Exact(0),
	}
	format := cli.WideFlag(c)
	everywhere := cli.AllSitesFlag(c)
	c.RunE = func(c *cobra.Command, _ []string) error {
		if *everywhere {
			return printAllSites(c, *format, groupTable,
				func(ctx context.Context, site *client.Client) ([]api.ServiceGroup, error) {
					return site.ServiceGroups(ctx)
				})
		}
		site, err := connect(c)
		if err != nil {
			return err
		}
		groups, err := site.ServiceGroups(c.Context())
		if err != nil {
			return err
		}
		return groupTable(groups).Print(c.OutOrStdout(), *format)
	}
	return c
}

func serviceShowCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "show NAME", Short: "Explain a group's placement, and the effect of losing each host",
		Example: "  roost service show db", Args: cli.Exact(1), ValidArgsFunction: cli.FirstArg(completeGroups),
	}
	format := cli.WideFlag(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		site, err := connect(c)
		if err != nil {
			return err
		}
		g, err := site.ServiceGroup(c.Context(), args[0])
		if err == nil {
			err = printGroup(c.OutOrStdout(), g, *format)
		}
		if err != nil || *format != "table" && *format != "wide" {
			return err
		}
		return printTables(c.OutOrStdout(), groupDetails(g)...)
	}
	return c
}

func printGroup(w io.Writer, g *api.ServiceGroup, format string) error {
	t := groupTable([]api.ServiceGroup{*g})
	t.Value = g
	return t.Print(w, format)
}

func groupTable(groups []api.ServiceGroup) cli.Table {
	t := cli.Table{Head: []string{"NAME", "STATE", "ACTIVE", "HOSTS", "STANDBY", "REASON"}, Value: groups}
	for _, g := range groups {
		state := string(g.State)
		hosts := g.ActiveHosts()
		if g.Paused {
			state += ",paused"
		}
		t.Rows = append(t.Rows, []string{
			g.Name, state, fmt.Sprintf("%d/%d", len(hosts), len(g.Instances)), dash(strings.Join(hosts, ",")),
			dash(strings.Join(g.Standby, ",")), dash(g.Reason),
		})
	}
	return t
}

func groupDetails(g *api.ServiceGroup) []cli.Table {
	instances := cli.Table{Head: []string{"INSTANCE", "STATE", "SINCE", "HOST", "ADDRESS", "EPOCH", "REASON"}}
	losses := cli.Table{Head: []string{"LOSS OF", "EFFECT"}}
	notes := cli.Table{Head: []string{"NOTE"}}
	note := func(text string) { notes.Rows = append(notes.Rows, []string{text}) }
	for _, in := range g.Instances {
		instances.Rows = append(instances.Rows, []string{
			fmt.Sprint(in.Index), string(in.State), ago(in.Since), dash(in.HostName), dash(in.Address),
			fmt.Sprint(in.Epoch), dash(in.Reason),
		})
		if effect := g.OnLoss(in); effect != "" {
			losses.Rows = append(losses.Rows, []string{in.HostName, fmt.Sprintf("instance %d %s", in.Index, effect)})
		}
	}
	for _, host := range g.Standby {
		losses.Rows = append(losses.Rows, []string{host, "no instance moves"})
	}
	for _, host := range slices.Sorted(maps.Keys(g.Ineligible)) {
		note(host + " " + g.Ineligible[host])
	}
	for _, f := range g.Failures {
		note(f.HostName + ": " + f.Reason)
	}
	for _, f := range g.Faults {
		note(f.Text)
	}
	if !g.Retry.IsZero() {
		note("next attempt at " + g.Retry.Format(time.RFC3339) + ", or after roost service clear " + g.Name)
	}
	return []cli.Table{instances, losses, notes}
}

// completeGroups completes the names of service groups.
func completeGroups(c *cobra.Command, _ []string, _ string) ([]string, cobra.ShellCompDirective) {
	return querySite(c, func(ctx context.Context, site *client.Client) (names []string, err error) {
		groups, err := site.ServiceGroups(ctx)
		for _, g := range groups {
			names = append(names, cobra.CompletionWithDesc(g.Name, string(g.State)))
		}
		return names, err
	}), cobra.ShellCompDirectiveNoFileComp
}
