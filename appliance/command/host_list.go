package command

import (
	"context"
	"slices"
	"sync/atomic"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/client"
	"roost/appliance/command/follow"
)

func hostListCommand() *cobra.Command {
	list := &cobra.Command{
		Use:     "list",
		Aliases: []string{"ls"},
		Short:   "List the site's hosts and discovered machines",
		Args:    cli.Exact(0),
	}
	format := cli.WideFlag(list)
	all := cli.AllSitesFlag(list)
	watch := list.Flags().BoolP("watch", "w", false, "print the list again after every change, until interrupted")
	list.MarkFlagsMutuallyExclusive("watch", cli.AllSites)
	list.RunE = func(c *cobra.Command, _ []string) error {
		if *all {
			return printAllSites(c, *format,
				hostTable, func(ctx context.Context, site *client.Client) ([]api.Host, error) {
					hosts, _, err := site.Hosts(ctx)
					return hosts, err
				})
		}
		own, site, err := connectWithContext(c)
		if err != nil {
			return err
		}
		return hostListing(c, site, own.Site, *format).run(c, *watch)
	}
	return list
}

// hostList is a site's response to a request for its hosts.
type hostList struct {
	hosts []api.Host
	stale bool // the controller has no quorum
}

func hostListing(c *cobra.Command, site *client.Client, siteName, format string) listing[hostList] {
	var stale atomic.Bool // the response to the watch also sets it
	site.OnStale(func() { stale.Store(true) })
	return listing[hostList]{
		changes: &follow.Watch{Site: site, Kind: "host", Ignore: heartbeatFilter{}.isHeartbeat},
		read: func(ctx context.Context) (hostList, int64, error) {
			stale.Store(false)
			hosts, revision, err := site.Hosts(ctx)
			return hostList{hosts: hosts, stale: stale.Load()}, revision, err
		},
		size: func(l hostList) int { return len(l.hosts) },
		print: func(l hostList) error {
			if l.stale {
				warnStale(c.ErrOrStderr(), siteName)
			}
			return l.table().Print(c.OutOrStdout(), format)
		},
		equal: func(a, b hostList) bool {
			if isTable(format) { // a program may need the heartbeats
				a = a.withoutHeartbeats()
				b = b.withoutHeartbeats()
			}
			return a.stale == b.stale && printAlike(a.table(), b.table(), format)
		},
	}
}

func (l hostList) table() cli.Table {
	if l.stale {
		return withUnknownStates(hostTable(l.hosts))
	}
	return hostTable(l.hosts)
}

func (l hostList) withoutHeartbeats() hostList {
	out := hostList{stale: l.stale}
	for _, h := range l.hosts {
		out.hosts = append(out.hosts, withoutHeartbeat(h))
	}
	return out
}

// withUnknownStates replaces the states that heartbeats determine, which a controller without quorum cannot record.
func withUnknownStates(t cli.Table) cli.Table {
	for _, row := range t.Rows {
		for _, column := range []string{"STATE", "AVAILABILITY"} {
			row[slices.Index(t.Head, column)] = "unknown"
		}
	}
	return t
}
