package command

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/client"
)

func siteStatusCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "status",
		Short: "Show the site's backups, controllers, services and fault tolerance",
		Long: "Show the age of the newest local backup and of the newest off-site backup; only the latter survives " +
			"the loss of the controller. Warn if no alarm receiver or heartbeat monitor is configured. Then show " +
			"the UPS, the controllers and the impact of the next failure. LAST SEEN is set only for unreachable " +
			"controllers.\n\nOn a site with components, also show the hosts of each role, the state of each service, " +
			"the hosts whose loss would stop it or lose data, the operations in progress, and the next steps. " +
			"Hosts that are offline or about to restart count as lost already. The steps towards redundancy appear " +
			"once the site has a second host, or a machine waits for approval.",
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
		printDataBackup(c.OutOrStdout(), status)
		printKitStatus(c.OutOrStdout(), &status.Backup)
		printCloudStatus(c.OutOrStdout(), status)
		if status.UPS != nil {
			fmt.Fprintf(c.OutOrStdout(), "\nUPS: %s.\n", status.UPS)
		}
		printReceivers(c.OutOrStdout(), status)
		if err := printControllers(c.OutOrStdout(), status); err != nil {
			return err
		}
		if err := printFencing(c.OutOrStdout(), status.Fencing); err != nil {
			return err
		}
		if hosts, _, err := site.Hosts(c.Context()); err == nil && len(hosts) == 1 { // otherwise the advice remains
			dropGrowthAdvice(status.Services)
		}
		return printServices(c.OutOrStdout(), &status.SiteServices)
	}
	return c
}

// dropGrowthAdvice removes the next steps of the services that are up, which would only add redundancy. A site of one
// host has none by design, until a second machine appears.
func dropGrowthAdvice(services []api.Service) {
	for i, s := range services {
		if s.State == api.Up {
			services[i].Remedy = ""
		}
	}
}

func statusTable(sites []*api.SiteStatus) cli.Table {
	t := cli.Table{Head: []string{"NAME", "BACKUPS", "NEWEST", "NEWEST OFF-SITE", "RESTORED TO"}, Value: sites}
	for _, s := range sites {
		offSite := "none; run roost backup setup"
		restored := "-"
		if s.Backup.Offsite != nil {
			offSite = ago(s.Backup.Offsite.Time)
		}
		if s.Restored != nil {
			restored = s.Restored.From.Local().Format(time.DateTime)
		}
		newest := ago(s.Backup.Newest)
		if s.Backup.LastError != "" {
			newest += " (" + s.Backup.LastError + ")"
		}
		if s.Backup.TargetError != "" {
			offSite += " (" + s.Backup.TargetError + ")"
		}
		t.Rows = append(t.Rows, []string{s.Site, fmt.Sprint(s.Backup.Kept), newest, offSite, restored})
	}
	return t
}

// dataBackupAge returns the age of the last complete backup of data, or a dash without a target.
func dataBackupAge(b *api.DataBackupSummary) string {
	if b == nil {
		return "-"
	}
	return ago(b.Complete)
}

// printDataBackup prints the age of the backups of data, or warns if a site with components has none.
func printDataBackup(w io.Writer, status *api.SiteStatus) {
	if b := status.Backup.Data; b != nil {
		fmt.Fprintf(w, "\nLast complete backup of data: %s; roost backup list has the details.\n", dataBackupAge(b))
	} else if slices.ContainsFunc(status.Services, func(s api.Service) bool { return s.Component != "" }) {
		fmt.Fprintln(w, "\nThe data of the site's workloads has no backups: add a target with roost backup setup.")
	}
}

// printReceivers warns if the site has no alarm receiver or no heartbeat monitor.
func printReceivers(w io.Writer, status *api.SiteStatus) {
	r := status.Receivers
	if r == nil {
		return
	}
	if r.Messages == 0 {
		fmt.Fprintln(w, "\nNo alarm receivers are configured: add one with roost receiver add.")
	}
	if r.Heartbeats == 0 {
		fmt.Fprintln(w,
			"\nNo heartbeat monitor is configured, so a site outage would go unnoticed: add one with roost "+
				"receiver add.")
	}
}

// printControllers lists the controllers and the impact of losing one.
func printControllers(w io.Writer, status *api.SiteStatus) error {
	if status.Store == nil {
		return nil
	}
	if len(status.Store.Members) > 0 {
		t := cli.Table{Head: []string{"CONTROLLER", "STATE", "URL", "LAST SEEN", "REASON"}}
		for _, m := range status.Store.Members {
			state := cmp.Or(string(m.State), "waiting")
			switch {
			case m.Host == status.Store.Active:
				state = "active"
			case m.Witness && m.State == api.Voter:
				state = "witness"
			}
			lastSeen := "-"
			reason := m.Reason
			if !m.UnreachableSince.IsZero() {
				lastSeen = ago(m.UnreachableSince)
				reason = strings.TrimSuffix("unreachable; "+reason, "; ")
			}
			t.Rows = append(t.Rows, []string{m.Name, state, cmp.Or(m.URL, "-"), lastSeen, cmp.Or(reason, "-")})
		}
		fmt.Fprintln(w)
		if err := t.Print(w, "table"); err != nil {
			return err
		}
	}
	fmt.Fprintln(w)
	if status.Stale {
		fmt.Fprintf(w, "The site has no quorum: %s. Power on any controller that is off, or check its network.\n"+
			"If they are lost for good, run roost site recover-quorum.\n",
			cmp.Or(status.Store.Reason, "no controller is active"))
	} else if status.Store.Fragile {
		fmt.Fprintf(w, "The site cannot tolerate the loss of another controller: %s.\n", status.Store.Reason)
	} else {
		fmt.Fprintln(w, "The site's API tolerates the loss of any one controller.")
	}
	for _, service := range status.SinglePoints {
		if status.Services == nil || slices.Contains(status.Unreplicated, service) { // the services cover the others
			fmt.Fprintf(w, "Does not fail over: %s.\n", service)
		}
	}
	return nil
}
