package command

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/client"
)

// adminVerb is a verb that asks for a change of a host's state and can wait for it.
type adminVerb struct {
	use, short, long, example string

	request  func(*client.Client, context.Context, string, api.Administration) (*api.Administered, error)
	force    string                     // help of --force; empty: there is nothing to override
	now      string                     // help of --now; empty: there is no such flag
	wait     string                     // help of --wait
	effects  func(*api.Host) [][]string // rows of what the request means
	accepted func(*api.Host) string     // printed unless the verb waits
	done     func(*api.Host) error      // nil once the request is complete
}

func (a adminVerb) command() *cobra.Command {
	var want api.Administration
	var wait cli.Wait
	c := &cobra.Command{
		Use: a.use, Short: a.short, Long: a.long, Example: a.example, Args: cli.Exact(1), ValidArgsFunction: cli.FirstArg(completeHosts),
	}
	format := cli.WideFlag(c)
	f := c.Flags()
	if a.force != "" {
		f.BoolVar(&want.DryRun, "dry-run", false, "only show the consequences, and what is to be said against it")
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
		answer, err := a.request(site, c.Context(), args[0], want)
		if err != nil {
			return err
		}
		if want.DryRun {
			return a.consequences(answer).Print(c.OutOrStdout(), *format)
		}
		a.tell(c.ErrOrStderr(), answer)
		h := answer.Host
		if wait.On && a.now != "" && isOnlyController(c.Context(), site, h) {
			fmt.Fprintln(c.ErrOrStderr(), "Nobody can tell when the site's only controller is off, so this command does not wait.")
			wait.On = false
		}
		if wait.On {
			if h, err = awaitBoot(c, &wait, site, h, a.done); err != nil {
				return err
			}
		} else if a.accepted != nil {
			return printAccepted(c, h, a.accepted(h), *format)
		}
		return printHost(c, h, *format)
	}
	return c
}

// consequences lists what a request means and what is to be said against it, one in each row.
func (a adminVerb) consequences(answer *api.Administered) cli.Table {
	t := cli.Table{Head: []string{"HOST", "CONSEQUENCE", "WHAT"}, Value: answer}
	t.Rows = a.effects(answer.Host)
	for _, o := range answer.Objections {
		word := "needs --force"
		if o.Final {
			word = "impossible"
		}
		t.Rows = append(t.Rows, []string{answer.Host.Name, word, o.Reason})
	}
	if len(t.Rows) == 0 {
		t.Rows = [][]string{{answer.Host.Name, "none", "-"}}
	}
	return t
}

// tell prints the consequences as text, and which objections were overridden.
func (a adminVerb) tell(w io.Writer, answer *api.Administered) {
	if a.effects != nil {
		for _, row := range a.effects(answer.Host) {
			fmt.Fprintf(w, "%s: %s\n", row[1], row[2])
		}
	}
	for _, o := range answer.Objections {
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
