package command

import (
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"roost/appliance/cli"
)

func hostConfigHistoryCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "history HOST [REVISION]",
		Short: "List the revisions of a host's configuration, or show one",
		Long: "List the revisions of a host's configuration, newest first, or show one. The site keeps the last 20 " +
			"revisions of each host. Changes of the site configuration are in roost site config history.",
		Args: cli.Between(1, 2),

		ValidArgsFunction: cli.FirstArg(completeHosts),
	}
	h := hostChange{command: c, format: cli.OutputFlag(c)}
	c.RunE = func(c *cobra.Command, args []string) (err error) {
		var revision int64
		if len(args) > 1 {
			revision, err = parseRevision(c, args[1], "host config history "+args[0])
			if err != nil {
				return err
			}
		}
		if err := h.connect(args[0]); err != nil {
			return err
		}
		defer h.site.Close()
		if revision != 0 {
			return h.print(h.site.HostRevision(c.Context(), h.host, revision))
		}
		list, err := h.site.HostRevisions(c.Context(), h.host)
		if err != nil {
			return err
		}
		t := cli.Table{Head: []string{"REVISION", "TIME", "BY", "CHANGES", "NOTE"}, Value: list}
		for _, r := range list {
			when := "-"
			if !r.Time.IsZero() {
				when = r.Time.Local().Format(time.DateTime)
			}
			t.Rows = append(t.Rows, []string{
				strconv.FormatInt(r.Revision, 10), when, r.By, dash(r.Changes), dash(r.Note),
			})
		}
		return t.Print(c.OutOrStdout(), *h.format)
	}
	return c
}

func hostConfigRestoreCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "restore HOST REVISION",
		Short: "Restore an earlier revision of a host's configuration",
		Long: "Restore the host's own settings and overrides of an earlier revision, as a new revision. All other " +
			"settings follow the current site configuration. The command first shows the changes. Use roost host " +
			"config history to list the available revisions.",
		Args: cli.Exact(2),

		ValidArgsFunction: cli.FirstArg(completeHosts),
	}
	h := hostChange{partial: true}
	h.define(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		revision, err := parseRevision(c, args[1], "host config history "+args[0])
		if err != nil {
			return err
		}
		if err := h.connect(args[0]); err != nil {
			return err
		}
		defer h.site.Close()
		plan, err := h.site.PlanRestoreHost(c.Context(), h.host, revision)
		if err := h.review(plan, err); err != nil || h.dry {
			return err
		}
		out, err := h.site.ApplyRestoreHost(c.Context(), h.host, revision, plan, h.force)
		return h.report(plan, out, err)
	}
	return c
}
