package command

import (
	"context"
	"errors"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/client"
)

// notice is a verb by which programs and people say something.
type notice struct {
	api.Notice
	host string
}

// flags adds those that all of these verbs have.
func (n *notice) flags(c *cobra.Command) {
	c.Flags().StringVar(&n.Program, "program", "",
		"on a host: whose alarm it is; default the service that runs this, or the user")
	c.Flags().StringVar(&n.host, "host", "", "elsewhere: the host that it is about; default the site as a whole")
	c.MarkFlagsMutuallyExclusive("program", "host")
}

func (n *notice) texts(c *cobra.Command) {
	severities := []string{"warning", "minor", "major", "critical"}
	c.Flags().Var(cli.Choice((*string)(&n.Severity), severities), "severity", "how bad it is: "+cli.Either(severities))
	cli.Offer(c, "severity", cobra.FixedCompletions(severities, cobra.ShellCompDirectiveNoFileComp))
	c.Flags().StringVar(&n.Title, "title", "", "a few words for lists")
}

// isHere reports whether this is a host and the notice is for its own daemon.
func (n *notice) isHere(c *cobra.Command) bool {
	if site := c.Flags().Lookup("site"); n.host != "" || site != nil && site.Changed {
		return false
	}
	return client.Local{}.IsThere() || c.Flags().Lookup("site") == nil
}

func (n *notice) remark() api.Remark {
	return api.Remark{Host: n.host, Name: n.Name, Severity: n.Severity, Title: n.Title, Text: n.Text, Remedy: n.Remedy}
}

// say tells this host's daemon, or the site.
func (n *notice) say(c *cobra.Command, remote func(ctx context.Context, site *client.Client) error) error {
	check := n.Notice // what is sent keeps its words
	if err := check.Validate(); err != nil {
		return cli.Usage(c, err)
	}
	if n.isHere(c) {
		_, err := client.Local{}.Tell(c.Context(), n.Notice)
		return err
	}
	if n.Program != "" || n.Expires != 0 {
		return cli.Usage(c, errors.New("cannot use --program and --expires here: only programs on a host have them"))
	}
	site, err := connect(c)
	if err != nil {
		return err
	}
	return remote(c.Context(), site)
}
