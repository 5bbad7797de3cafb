package command

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/client"
)

// Update returns the verbs for updates.
func Update() *cobra.Command {
	status := &cobra.Command{
		Use:   "status [UPDATE]",
		Short: "Show the progress of an update; the newest by default",
		Args:  cobra.MaximumNArgs(1),
	}
	statusFormat := WideFlag(status)
	var again waitFlag
	again.define(status, "wait until it is done or paused, and fail if a host was not updated")
	all := allSitesFlag(status)
	status.MarkFlagsMutuallyExclusive("wait", allSites)
	status.RunE = func(c *cobra.Command, args []string) error {
		if *all && len(args) > 0 {
			return usage(c, errors.New("want an update or --all-sites, not both: each site has its own updates"))
		}
		if *all {
			return atEverySite(c, *statusFormat, newestTable, newestUpdate)
		}
		site, err := connect(c)
		if err != nil {
			return err
		}
		u, err := again.ask(c, site, append(args, "latest")[0])
		if err != nil {
			return err
		}
		return again.show(c, site, u, *statusFormat)
	}
	abort := &cobra.Command{
		Use:   "abort [UPDATE]",
		Short: "Abort an update, leaving remaining hosts as they are",
		Args:  cobra.MaximumNArgs(1),
	}
	abort.RunE = func(c *cobra.Command, args []string) error {
		return steerUpdate(c, args, "table", (*client.Client).AbortUpdate)
	}
	return Noun("update", "Roll out releases to the hosts of a site",
		startUpdate(), listUpdates(), status, pauseUpdate(), resumeUpdate(), abort)
}

func pauseUpdate() *cobra.Command {
	return &cobra.Command{
		Use:   "pause [UPDATE]",
		Short: "Pause an update before its next host",
		Long: "Pause an update. Hosts that have started finish, and restart for that. No other host starts until\n" +
			"roost update resume.",
		Args: cobra.MaximumNArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			return steerUpdate(c, args, "table", (*client.Client).PauseUpdate)
		},
	}
}

// everyHost reports whether an update is done on all its hosts.
func everyHost(u *api.Update) bool {
	return u.State == api.Done && !slices.ContainsFunc(u.Hosts, func(h api.HostUpdate) bool {
		return h.State != "done"
	})
}

// unfinished returns the error of an update that is not done on all its hosts, with the next commands.
func unfinished(u *api.Update) error {
	if u.State != api.Paused {
		return fmt.Errorf("update %s is %s: %s", u.ID, u.State, u.Reason)
	}
	if u.PausedBy != "" {
		return fmt.Errorf("update %s was paused by %s; roost update resume continues it", u.ID, u.PausedBy)
	}
	name := ""
	if i := slices.IndexFunc(u.Hosts, func(h api.HostUpdate) bool { return h.State == "failed" }); i >= 0 {
		name = u.Hosts[i].Name
	}
	return fmt.Errorf("update %s is paused: %s\n"+
		"  roost host show %s       shows the details\n"+
		"  roost update resume %s   retries, or skips a host that refuses the release\n"+
		"  roost update abort %s    aborts; hosts that are done stay updated", u.ID, u.Reason, name, u.ID, u.ID)
}

func steerUpdate(
	c *cobra.Command, args []string, format string,
	do func(*client.Client, context.Context, string) (*api.Update, error),
) error {
	site, err := connect(c)
	if err != nil {
		return err
	}
	u, err := do(site, c.Context(), append(args, "latest")[0])
	if err != nil {
		return err
	}
	return printUpdate(c, u, format)
}

// printUpdate prints an update and, beside a table, what it waits for.
func printUpdate(c *cobra.Command, u *api.Update, format string) error {
	switch {
	case u.PausedBy != "":
		fmt.Fprintf(c.ErrOrStderr(), "update: paused by %s\n", Printable(u.PausedBy))
	case u.State == api.Running && u.Reason != "":
		fmt.Fprintf(c.ErrOrStderr(), "update: %s\n", Printable(u.Reason))
	}
	return updateTable(u).Print(c.OutOrStdout(), format)
}

// newestUpdate returns the newest update of a site that had any.
func newestUpdate(ctx context.Context, site *client.Client) ([]*api.Update, error) {
	u, err := site.Update(ctx, "latest")
	switch {
	case api.NotFound.In(err):
		return nil, nil
	case err != nil:
		return nil, err
	}
	return []*api.Update{u}, nil
}

func newestTable(updates []*api.Update) Table {
	t := updateTable(&api.Update{})
	for _, u := range updates {
		t.Rows = append(t.Rows, updateTable(u).Rows...)
	}
	return t
}

func updateTable(u *api.Update) Table {
	t := Table{
		Head:  []string{"UPDATE", "RELEASE", "STATE", "HOST", "HOST STATE", "PHASE", "FAILURE"},
		Wide:  []string{"UPDATE"},
		Value: u,
	}
	release := u.Release.Name + " " + string(u.Release.Version)
	for _, h := range u.Hosts {
		failure := dash(h.Note)
		if h.Failure != nil {
			failure = h.Failure.Reason
		}
		t.Rows = append(t.Rows, []string{u.ID, release, string(u.State), h.Name, h.State, phaseOf(h), failure})
	}
	for _, h := range u.LeftOut {
		t.Rows = append(t.Rows, []string{u.ID, release, string(u.State), h.Name, "left out", "-", "runs " + h.Recipe})
	}
	return t
}

// phaseOf returns the phase of a host, with the progress of its download.
func phaseOf(h api.HostUpdate) string {
	if h.Phase == "fetched" && h.Written > 0 {
		return fmt.Sprintf("%s (%d MiB)", h.Phase, h.Written>>20)
	}
	return dash(h.Phase)
}

// Audit returns the verb that shows the audit log.
func Audit() *cobra.Command {
	c := &cobra.Command{Use: "audit", Short: "Show the site's audit log: who did what, and when", Args: Exact(0)}
	format := WideFlag(c)
	all := allSitesFlag(c)
	read := func(ctx context.Context, site *client.Client) ([]api.Record, error) {
		records, _, err := site.Audit(ctx)
		return records, err
	}
	c.RunE = func(c *cobra.Command, _ []string) error {
		if *all {
			return atEverySite(c, *format, auditTable, read)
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

func auditTable(records []api.Record) Table {
	t := Table{
		Head:  []string{"TIME", "ACTOR", "SOURCE", "ACTION", "SUBJECT", "RESULT", "DETAIL"},
		Wide:  []string{"SOURCE", "DETAIL"},
		Value: records,
	}
	for _, r := range records {
		t.Rows = append(t.Rows, []string{
			r.Time.Format(time.RFC3339), r.Actor, dash(r.Source), r.Action, r.Subject, r.Result, dash(r.Detail),
		})
	}
	return t
}
