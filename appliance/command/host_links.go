package command

import (
	"cmp"
	"strings"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/command/display"
)

func hostLinksCommand() *cobra.Command {
	links := &cobra.Command{
		Use:               "links HOST",
		Short:             "List a host's NICs, bonds and VLANs, and how they differ from its configuration",
		Args:              cli.Exact(1),
		ValidArgsFunction: cli.FirstArg(completeHosts),
	}
	format := cli.WideFlag(links)
	links.RunE = func(c *cobra.Command, args []string) error {
		site, err := connect(c)
		if err != nil {
			return err
		}
		defer site.Close()
		list, err := site.Links(c.Context(), args[0])
		if err != nil {
			return err
		}
		table := cli.Table{
			Value: list,
			Wide:  []string{"MAC", "ROUTES"},
			Head: []string{
				"LINK", "KIND", "STATE", "MBIT/S", "MTU", "MAC", "NEIGHBOR", "ADDRESSES", "ROUTES", "DIFFERENCES",
			},
		}
		for _, s := range list {
			table.Rows = append(table.Rows, linkRow(s))
		}
		return table.Print(c.OutOrStdout(), *format)
	}
	return links
}

func linkRow(s api.LinkStatus) []string {
	l := cmp.Or(s.Actual, &api.Link{})
	state := l.State
	if l.Auth != "" {
		state += ", 802.1X " + l.Auth
	}
	return display.Lines([]string{
		s.Name, cmp.Or(s.Actual, s.Desired).Topology(), state, number(l.Speed), number(l.MTU), l.MAC, l.Neighbor,
		strings.Join(l.Addresses, ","), strings.Join(l.Routes, ", "), strings.Join(s.Differences, ", "),
	}, dash)
}
