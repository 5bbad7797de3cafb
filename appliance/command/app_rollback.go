package command

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/client"
)

// applicationChange sends the request of a verb for an application, and returns the new status.
type applicationChange func(*cobra.Command, *client.Client, *api.Application, []string) (*api.Application, error)

// changesApplication completes a verb whose first argument is an application.
func changesApplication(c *cobra.Command, change applicationChange) *cobra.Command {
	c.ValidArgsFunction = cli.FirstArg(completeApplications)
	report := newApplicationReport(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		site, err := connect(c)
		if err != nil {
			return err
		}
		a, err := site.Application(c.Context(), args[0])
		if err == nil {
			a, err = change(c, site, a, args[1:])
		}
		if err != nil {
			return err
		}
		return report.print(c, site, a)
	}
	return c
}

func appRollbackCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "rollback NAME",
		Short: "Return an application to its previous version",
		Long: "Change an application's entry in the site configuration to its previous version, with the values and " +
			"secrets of that. After a failure, the entry returns to the version that runs. Claims keep their data; see " +
			"roost app restore. If a fleet's files have the entry, change it there instead.",
		Example: "  roost app rollback feeds --wait", Args: cli.Exact(1),
	}
	return changesApplication(c, rollBackApplication)
}

func rollBackApplication(
	c *cobra.Command, site *client.Client, a *api.Application, _ []string,
) (*api.Application, error) {
	request := &api.ApplicationRollback{}
	if a.RollbackTarget != nil { // otherwise the site explains its refusal
		request.Revision = a.RollbackTarget.Revision
	}
	return site.RollBackApplication(c.Context(), a.Name, request)
}

func appRetryCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "retry NAME",
		Short: "Install the configured version of an application once more",
		Long: "Install the configured version once more, after you have removed the cause of its failure. For a version " +
			"that runs, this undoes changes that somebody has made with helm or kubectl.",
		Example: "  roost app retry feeds --wait", Args: cli.Exact(1),
	}
	return changesApplication(c, retryApplication)
}

func retryApplication(c *cobra.Command, site *client.Client, a *api.Application, _ []string) (*api.Application, error) {
	return site.RetryApplication(c.Context(), a.Name)
}

func appRestoreCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "restore NAME SNAPSHOTS",
		Short: "Return an application's claims to their snapshots from before an upgrade",
		Long: "Stop an application, replace its claims by their snapshots from before an upgrade, and start it again. " +
			"All later writes are lost. roost app show lists the snapshots. If the upgrade has succeeded, run roost " +
			"app rollback first. If the former version then fails on the present data, this command installs it.",
		Example: "  roost app restore feeds 20270110-031500 --wait", Args: cli.Exact(2),
	}
	yes := c.Flags().Bool("yes", false, "do not ask for confirmation")
	restore := func(c *cobra.Command, site *client.Client, a *api.Application, id []string) (*api.Application, error) {
		i := slices.IndexFunc(a.Snapshots, func(s api.ApplicationSnapshots) bool { return s.ID == id[0] })
		if i < 0 {
			return nil, api.NotFound.Errorf("cannot find the snapshots %q of %s; roost app show %[2]s lists them",
				id[0], a.Name)
		}
		question := fmt.Sprintf("Discard everything that %s has written to %s since %s?", a.Name,
			strings.Join(a.Snapshots[i].Claims, ", "), a.Snapshots[i].Time.Local().Format(time.DateTime))
		if err := cli.Confirm(c, *yes, cli.Printable(question)); err != nil {
			return nil, err
		}
		request := &api.ApplicationRestore{Snapshots: id[0], DiscardWrites: true}
		return site.RestoreApplication(c.Context(), a.Name, request)
	}
	return changesApplication(c, restore)
}
