package command

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/client"
	"roost/appliance/command/follow"
)

func appListCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "list", Aliases: []string{"ls"}, Short: "List the site's applications and their versions",
		Args: cli.Exact(0),
	}
	format := cli.WideFlag(c)
	everywhere := cli.AllSitesFlag(c)
	c.RunE = func(c *cobra.Command, _ []string) error {
		if *everywhere {
			return printAllSites(c, *format, applicationTable, listApplications)
		}
		site, err := connect(c)
		if err != nil {
			return err
		}
		list, err := listApplications(c.Context(), site)
		if err != nil {
			return err
		}
		return applicationTable(list).Print(c.OutOrStdout(), *format)
	}
	return c
}

func listApplications(ctx context.Context, site *client.Client) ([]api.Application, error) {
	list, err := site.Applications(ctx)
	return list.Items, err
}

func applicationTable(list []api.Application) cli.Table {
	t := cli.Table{
		Head:  []string{"NAME", "STATE", "RUNNING", "DESIRED", "PREVIOUS", "NAMESPACE", "SINCE", "REASON"},
		Wide:  []string{"PREVIOUS", "NAMESPACE", "SINCE"},
		Value: list,
	}
	for _, a := range list {
		t.Rows = append(t.Rows, []string{
			a.Name, string(a.State), a.Running.String(), a.Desired.String(), a.Previous.String(), a.Namespace,
			ago(a.Since), dash(api.Sanitize(a.Reason, 100)),
		})
	}
	return t
}

func appShowCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "show NAME",
		Short: "Show an application's versions, its last failure and its snapshots",
		Long: "Show an application's versions, its last failure with the events of its pods, and the snapshots of its " +
			"claims. With --wait, the command fails unless the configured version becomes ready.",
		Example: "  roost app show feeds --wait", Args: cli.Exact(1),
		ValidArgsFunction: cli.FirstArg(completeApplications),
	}
	report := newApplicationReport(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		site, err := connect(c)
		if err != nil {
			return err
		}
		a, err := site.Application(c.Context(), args[0])
		if err != nil {
			return err
		}
		return report.print(c, site, a)
	}
	return c
}

// applicationReport holds the flags of a verb that ends by showing an application.
type applicationReport struct {
	format *string
	wait   cli.Wait
	// A restore has succeeded even if the configuration still has a version that has failed.
	isRestore bool
}

// unreadyLimit is the time for which a command waits for the pods of an application at rest.
const unreadyLimit = 5 * time.Minute

func newApplicationReport(c *cobra.Command) *applicationReport {
	r := &applicationReport{format: cli.OutputFlag(c), isRestore: c.Name() == "restore"}
	r.wait.Define(c, "wait until the site has finished its change of the application")
	return r
}

func (r *applicationReport) print(c *cobra.Command, site *client.Client, a *api.Application) (err error) {
	if r.wait.On {
		a, err = r.await(c, site, a)
		if err != nil {
			return err
		}
	}
	if *r.format == "table" {
		describeApplication(c.OutOrStdout(), a)
	} else if err := (cli.Table{Value: a}).Print(c.OutOrStdout(), *r.format); err != nil {
		return err
	}
	switch {
	case !r.wait.On || a.State == api.ApplicationReady:
		return nil
	case r.isRestore && a.RestoreError == "" && a.Unready != "":
		return fmt.Errorf("application %s has the data of its snapshots, but is not ready: %s", a.Name, a.Unready)
	case r.isRestore && a.RestoreError == "":
		return nil
	}
	return fmt.Errorf("application %s is in the state %s: %s", a.Name, a.State, a.Reason)
}

// await waits until an application is at rest. Its pods may need a moment after a rollback or a restore.
func (r *applicationReport) await(c *cobra.Command, site *client.Client, a *api.Application) (*api.Application, error) {
	options := follow.Options{
		Subject: "the change of application " + a.Name,
		Hint:    "roost app show " + a.Name + cli.SiteFlag(c) + " shows it",
		Timeout: r.wait.Timeout,
	}
	lastChange := time.Now()
	err := follow.Until(c.Context(), c.ErrOrStderr(), options, func(ctx context.Context) (follow.Progress, error) {
		now, err := site.Application(ctx, a.Name)
		if err != nil {
			return follow.Progress{}, err
		}
		a = now
		switch {
		case a.IsChanging():
			lastChange = time.Now()
			return follow.Step(strings.TrimSuffix(string(a.State)+": "+a.Reason, ": ")), nil
		case a.Unready != "" && time.Since(lastChange) < unreadyLimit:
			return follow.Step("unready: " + a.Unready), nil
		}
		return follow.Progress{Done: true}, nil
	})
	return a, err
}

func describeApplication(w io.Writer, a *api.Application) {
	line := func(label, text string) {
		if text != "" {
			fmt.Fprintf(w, "%-10s %s\n", label, cli.Printable(text))
		}
	}
	version := func(label string, v *api.ApplicationVersion) {
		if v != nil {
			line(label, strings.TrimSpace(v.Chart+" "+v.Package))
		}
	}
	line("Name:", a.Name)
	line("Namespace:", a.Namespace)
	line("State:", string(a.State))
	if a.Reason != a.Unready && (a.Failure == nil || a.Reason != a.Failure.Reason) {
		line("Reason:", a.Reason)
	}
	line("Unready:", a.Unready)
	version("Desired:", a.Desired)
	version("Running:", a.Running)
	version("Previous:", a.Previous)
	for _, s := range a.Snapshots {
		line("Snapshots:", fmt.Sprintf("%s, of %s", s.ID, strings.Join(s.Claims, ", ")))
	}
	if f := a.Failure; f != nil {
		line("Failure:", fmt.Sprintf("%s, %s: %s", f.Version.String(), ago(f.Time), f.Reason))
		for _, event := range f.Events {
			line("Event:", event)
		}
	}
}

func completeApplications(c *cobra.Command, _ []string, _ string) ([]string, cobra.ShellCompDirective) {
	return querySite(c, func(ctx context.Context, site *client.Client) (names []string, err error) {
		list, err := listApplications(ctx, site)
		for _, a := range list {
			names = append(names, a.Name)
		}
		return names, err
	}), cobra.ShellCompDirectiveNoFileComp
}
