package command

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/command/display"
)

func hostFirewallCommand() *cobra.Command {
	show := &cobra.Command{
		Use:   "firewall HOST",
		Short: "Show a host's firewall rules, and the traffic that they denied",
		Long: "Show a host's effective firewall rules, and the traffic that they denied in the last hour. The first " +
			"matching rule decides; restrict allows its sources and denies all others. To change the rules, set " +
			"firewall with roost site config or roost host config.",
		Args:              cli.Exact(1),
		ValidArgsFunction: cli.FirstArg(completeHosts),
	}
	format := cli.OutputFlag(show)
	show.RunE = func(c *cobra.Command, args []string) error {
		site, err := connect(c)
		if err != nil {
			return err
		}
		defer site.Close()
		status, err := site.Firewall(c.Context(), args[0])
		if err != nil {
			return err
		}
		if *format != "table" {
			return cli.Table{Value: status}.Print(c.OutOrStdout(), *format)
		}
		h, _ := site.Host(c.Context(), args[0]) // both are only for the note
		if want, _ := site.Config(c.Context(), args[0]); h != nil && want != nil && h.Config < want.Revision {
			fmt.Fprintln(c.ErrOrStderr(), "The host has not committed its latest configuration yet; hosts take turns.")
		}
		return printFirewall(c.OutOrStdout(), status)
	}
	return show
}

func printFirewall(w io.Writer, s *api.FirewallStatus) error {
	add := func(t *cli.Table, cells ...string) { t.Rows = append(t.Rows, display.Lines(cells, dash)) }
	summary := cli.Table{Head: []string{"MODE", "DENIED PACKETS", "ERROR"}}
	add(&summary, s.Mode, fmt.Sprint(s.Denied), s.Error)
	rules := cli.Table{Head: []string{"ACTION", "MATCH", "FROM", "PACKETS", "ORIGIN"}}
	for _, r := range s.Rules {
		add(&rules, r.Action, r.Match, strings.Join(r.From, ","), fmt.Sprint(r.Packets), r.Origin)
	}
	sources := cli.Table{Head: []string{"SOURCE", "ADDRESSES"}}
	for _, name := range slices.Sorted(maps.Keys(s.Sources)) {
		for line := range slices.Chunk(s.Sources[name], 4) {
			add(&sources, name, strings.Join(line, ", "))
		}
	}
	denials := cli.Table{Head: []string{"DENIED SOURCE", "PROTOCOL", "PORT", "PACKETS"}}
	for _, d := range s.Denials {
		add(&denials, d.Source, d.Protocol, number(d.Port), fmt.Sprint(d.Packets))
	}
	err := summary.Print(w, "table")
	for _, t := range []cli.Table{rules, sources, denials} {
		if err == nil && len(t.Rows) > 0 {
			fmt.Fprintln(w)
			err = t.Print(w, "table")
		}
	}
	return err
}
