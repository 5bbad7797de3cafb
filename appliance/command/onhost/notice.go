package onhost

import (
	"context"
	"errors"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/client"
)

// notice holds the arguments of roost alarm raise, clear and log.
type notice struct {
	api.Notice
	host, entity string
	remote       Remote
}

// defineOwnerFlags defines the flags that all three commands have.
func (n *notice) defineOwnerFlags(c *cobra.Command) {
	c.Flags().StringVar(&n.Program, "program", "",
		"program that owns the alarm, on a host only (default: the calling service or user)")
	c.Flags().StringVar(&n.host, "host", "",
		"host that the alarm or message refers to, when not run on a host (default: the site)")
	c.Flags().StringVar(&n.entity, "entity", "",
		"VM, network or pod that the alarm or message refers to, when not run on a host: "+
			"openstack/machine/UUID, openstack/network/NAME or kubernetes/pod/NAMESPACE/NAME")
	c.MarkFlagsMutuallyExclusive("program", "host", "entity")
}

func (n *notice) defineTextFlags(c *cobra.Command) {
	severities := []string{"warning", "minor", "major", "critical"}
	help := "severity level: " + cli.Either(severities)
	if n.Verb == api.Raise {
		help += " (default: " + string(api.Major) + ")"
	}
	c.Flags().Var(cli.Choice((*string)(&n.Severity), severities), "severity", help)
	cli.Offer(c, "severity", cobra.FixedCompletions(severities, cobra.ShellCompDirectiveNoFileComp))
	c.Flags().StringVar(&n.Title, "title", "", "short title to show in lists")
}

// isLocal reports whether the command runs on a host and addresses that host's daemon.
func (n *notice) isLocal(c *cobra.Command) bool {
	if n.host != "" || n.entity != "" || c.Flags().Changed("site") {
		return false
	}
	return n.remote.Connect == nil || client.Local{}.Available()
}

func (n *notice) remark() api.ManualReport {
	return api.ManualReport{Host: n.host, Name: n.Name, Severity: n.Severity, Title: n.Title, Text: n.Text,
		Remedy: n.Remedy, Entity: n.entity}
}

// send sends the notice to the local daemon, or calls toSite to send it to the site.
func (n *notice) send(c *cobra.Command, toSite func(ctx context.Context, site *client.Client) error) error {
	check := n.Notice // validate a copy, so that the notice is sent unchanged
	if err := check.Validate(); err != nil {
		return cli.Usage(c, err)
	}
	if err := api.ValidateEntity(n.entity); err != nil && c.Flags().Changed("entity") {
		return cli.Usage(c, err)
	}
	if n.isLocal(c) {
		_, err := client.Local{}.Notify(c.Context(), n.Notice)
		return err
	}
	if n.Program != "" || n.Expires != 0 {
		return cli.Usage(c, errors.New("cannot use --program or --expires: they are only available on a host"))
	}
	if n.remote.Connect == nil {
		return errors.New("cannot use --host or --entity on a host: omit the flag, or run roost on your own computer")
	}
	site, err := n.remote.Connect(c)
	if err != nil {
		return err
	}
	return toSite(c.Context(), site)
}
