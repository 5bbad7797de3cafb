package command

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/client"
)

func siteStatusCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "status",
		Short: "Show the site's controllers and backups, and what the next failure would stop",
		Long: "Show the age of the newest backup on the controller, and of the newest outside of it, which alone survives\n" +
			"the loss of the controller; then whether anybody is told of alarms; then the site's controllers, and what\n" +
			"stops when the next one fails.",
		Args: cli.Exact(0),
	}
	format := cli.OutputFlag(c)
	all := cli.AllSitesFlag(c)
	c.RunE = func(c *cobra.Command, _ []string) error {
		if *all {
			ask := func(ctx context.Context, site *client.Client) ([]*api.SiteStatus, error) {
				status, err := site.Status(ctx)
				return []*api.SiteStatus{status}, err
			}
			return printAllSites(c, *format, statusTable, ask)
		}
		site, err := connect(c)
		if err != nil {
			return err
		}
		defer site.Close()
		status, err := site.Status(c.Context())
		if err != nil {
			return err
		}
		t := statusTable([]*api.SiteStatus{status})
		t.Value = status
		if err := t.Print(c.OutOrStdout(), *format); err != nil || *format != "table" {
			return err
		}
		printReceivers(c.OutOrStdout(), status)
		return printControllers(c.OutOrStdout(), status)
	}
	return c
}

func statusTable(sites []*api.SiteStatus) cli.Table {
	t := cli.Table{Head: []string{"NAME", "BACKUPS", "NEWEST", "NEWEST OUTSIDE", "RESTORED TO"}, Value: sites}
	for _, s := range sites {
		outside, restored := "none; run roost site backup", "-"
		if s.Backup.Outside != nil {
			outside = ago(s.Backup.Outside.Time)
		}
		if s.Restored != nil {
			restored = s.Restored.From.Local().Format(time.DateTime)
		}
		newest := ago(s.Backup.Newest)
		if s.Backup.Trouble != "" {
			newest += " (" + s.Backup.Trouble + ")"
		}
		if s.Backup.TargetTrouble != "" {
			outside += " (" + s.Backup.TargetTrouble + ")"
		}
		t.Rows = append(t.Rows, []string{s.Site, fmt.Sprint(s.Backup.Kept), newest, outside, restored})
	}
	return t
}

// printReceivers warns when nobody would learn that something is wrong.
func printReceivers(w io.Writer, status *api.SiteStatus) {
	r := status.Receivers
	if r == nil { // of a release before
		return
	}
	if r.Messages == 0 {
		fmt.Fprintln(w, "\nNobody is told of alarms: add a receiver with roost receiver add.")
	}
	if r.Heartbeats == 0 {
		fmt.Fprintln(w, "\nNobody notices when the whole site is down: add one of type heartbeat with roost receiver add.")
	}
}

// printControllers shows who controls a site, and what stops when one of them fails.
func printControllers(w io.Writer, status *api.SiteStatus) error {
	if status.Store == nil { // of a release before
		return nil
	}
	if len(status.Store.Members) > 0 {
		t := cli.Table{Head: []string{"CONTROLLER", "STATE", "SERVES AT", "SILENT", "REASON"}}
		for _, m := range status.Store.Members {
			state := cmp.Or(string(m.State), "waits")
			switch {
			case m.Host == status.Store.Active:
				state = "active"
			case m.Witness && m.State == api.Voter:
				state = "witness"
			}
			silent := "-"
			if !m.Silent.IsZero() {
				silent = ago(m.Silent)
			}
			t.Rows = append(t.Rows, []string{m.Name, state, cmp.Or(m.URL, "-"), silent, cmp.Or(m.Reason, "-")})
		}
		fmt.Fprintln(w)
		if err := t.Print(w, "table"); err != nil {
			return err
		}
	}
	fmt.Fprintln(w)
	if status.Stale {
		fmt.Fprintf(w, "The site has no quorum: %s. Switch on a controller that is off, or check its network.\n",
			cmp.Or(status.Store.Reason, "no controller is active"))
	} else if status.Store.Fragile {
		fmt.Fprintf(w, "The next failure of a controller stops changes of the site: %s.\n", status.Store.Reason)
	} else {
		fmt.Fprintln(w, "The site goes on without any one of its controllers.")
	}
	for _, what := range status.Single {
		fmt.Fprintf(w, "Does not fail over: %s.\n", what)
	}
	return nil
}
