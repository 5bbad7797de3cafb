package command

import (
	"cmp"
	"context"
	"time"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/client"
)

// Audit returns the roost audit command.
func Audit() *cobra.Command {
	c := &cobra.Command{Use: "audit", Short: "Show the site's audit log", Args: cli.Exact(0)}
	format := cli.WideFlag(c)
	all := cli.AllSitesFlag(c)
	read := func(ctx context.Context, site *client.Client) ([]api.Record, error) {
		records, _, err := site.Audit(ctx)
		return records, err
	}
	c.RunE = func(c *cobra.Command, _ []string) error {
		if *all {
			return printAllSites(c, *format, auditTable, read)
		}
		site, err := connect(c)
		if err != nil {
			return err
		}
		records, err := read(c.Context(), site)
		if err != nil {
			return err
		}
		return auditTable(records).Print(c.OutOrStdout(), *format)
	}
	return c
}

func auditTable(records []api.Record) cli.Table {
	t := cli.Table{
		Head:  []string{"TIME", "ACTOR", "SOURCE", "ACTION", "SUBJECT", "RESULT", "DETAIL"},
		Wide:  []string{"SOURCE", "DETAIL"},
		Value: records,
	}
	names := hostNames(records)
	for _, r := range records {
		r.Actor = cmp.Or(names[r.Actor], r.Actor)
		r.Subject = cmp.Or(names[r.Subject], r.Subject)
		t.Rows = append(t.Rows, []string{
			r.Time.Format(time.RFC3339), r.Actor, dash(r.Source), api.AuditLabel(r.Action), r.Subject, r.Result,
			dash(r.Detail),
		})
	}
	return t
}

// hostNames maps host/ID to host/NAME. It takes the names from the entries, so that removed hosts have one too.
func hostNames(records []api.Record) map[string]string {
	names := map[string]string{}
	for _, r := range records {
		if r.HostName != "" {
			names[r.Subject] = "host/" + r.HostName
		}
	}
	return names
}
