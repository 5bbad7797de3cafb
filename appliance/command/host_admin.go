package command

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/client"
	"roost/appliance/command/follow"
)

// adminVerb describes a command that requests a change of a host's administrative state and can wait for it.
type adminVerb struct {
	use, short, long, example string

	request  func(*client.Client, context.Context, string, api.AdminRequest) (*api.AdminResult, error)
	force    string                          // help for --force; if empty, there is no --force or --dry-run
	now      string                          // help for --now; if empty, there is no such flag
	already  string                          // the state of a host for which the request changes nothing
	wait     string                          // help for --wait
	kind     string                          // kind of its operation; empty: it has none
	effects  func(*api.Host) [][]string      // returns the impact of the request as table rows
	accepted func(*api.Host) string          // returns the message to print without --wait
	done     func(*api.Host) follow.Progress // reports whether the request is complete, or has failed
}

func (a adminVerb) command() *cobra.Command {
	var want api.AdminRequest
	var wait cli.Wait
	c := &cobra.Command{
		Use: a.use, Short: a.short, Long: a.long, Example: a.example,
		Args: cli.Exact(1), ValidArgsFunction: cli.FirstArg(completeHosts),
	}
	format := cli.WideFlag(c)
	f := c.Flags()
	if a.force != "" {
		f.BoolVar(&want.DryRun, "dry-run", false, "only show the impact and any blockers")
		f.BoolVar(&want.Force, "force", false, a.force)
	}
	if a.now != "" {
		f.BoolVar(&want.Now, "now", false, a.now)
	}
	wait.Define(c, a.wait)
	c.RunE = func(c *cobra.Command, args []string) error {
		site, err := connect(c)
		if err != nil {
			return err
		}
		response, err := a.request(site, c.Context(), args[0], want)
		if err != nil {
			return err
		}
		if want.DryRun {
			return a.impactTable(response).Print(c.OutOrStdout(), *format)
		}
		h := response.Host
		if response.Unchanged {
			printUnchanged(c, "host "+h.Name+" is already "+a.already)
		} else {
			a.printImpact(c.ErrOrStderr(), response)
		}
		if wait.On && a.now != "" && isOnlyController(c.Context(), site, h) {
			fmt.Fprintln(c.ErrOrStderr(), "Not waiting: the site cannot report that its only controller is off.")
			wait.On = false
		}
		if wait.On {
			h, err = awaitHost(c, &wait, site, h, a.done)
			if err != nil {
				return err
			}
		} else if a.accepted != nil && !response.Unchanged {
			if a.kind != "" {
				defer printWaitHint(c, site, a.kind, h.Name)
			}
			return printAccepted(c, h, a.accepted(h), *format)
		}
		return printHost(c, h, *format)
	}
	return c
}

// impactTable lists the impact of a request and its blockers, one per row.
func (a adminVerb) impactTable(response *api.AdminResult) cli.Table {
	t := cli.Table{Head: []string{"HOST", "IMPACT", "DETAIL"}, Value: response}
	t.Rows = a.effects(response.Host)
	for _, o := range response.Blockers {
		label := "needs --force"
		if o.Final {
			label = "impossible"
		}
		t.Rows = append(t.Rows, []string{response.Host.Name, label, o.Reason})
	}
	if len(t.Rows) == 0 {
		t.Rows = [][]string{{response.Host.Name, "none", "-"}}
	}
	return t
}

// printImpact prints the impact as text, and the blockers that --force overrode.
func (a adminVerb) printImpact(w io.Writer, response *api.AdminResult) {
	if a.effects != nil {
		for _, row := range a.effects(response.Host) {
			fmt.Fprintf(w, "%s: %s\n", row[1], row[2])
		}
	}
	for _, o := range response.Blockers {
		fmt.Fprintf(w, "overridden by --force: %s\n", o.Reason)
	}
}

func isOnlyController(ctx context.Context, site *client.Client, h *api.Host) bool {
	if !h.Personality.RunsControlPlane() {
		return false
	}
	s, err := site.Site(ctx)
	return err == nil && len(s.Controllers) == 1
}
