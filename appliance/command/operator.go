package command

import (
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
)

// Operator returns the roost operator command.
func Operator() *cobra.Command {
	c := cli.Noun(
		"operator",
		"Manage the users of a site: admins, operators and readers",
		operatorListCommand(),
		operatorAddCommand(),
		operatorRenewCommand(),
		operatorRemoveCommand(),
		operatorRotateCommand(),
		operatorKeyCommand(),
		operatorExportCommand(),
	)
	c.Aliases = []string{"person"}
	return c
}

// confirmRetirement states that a change of an operator from the site's list also retires the shared credentials,
// if it does. It asks only on a terminal, because a script that ends someone's access must not fail.
func confirmRetirement(c *cobra.Command, o *api.Operator, yes bool) error {
	if !o.RetiresShared {
		return nil
	}
	fmt.Fprintln(c.OutOrStdout(), "With this change, "+retirementNotice)
	return confirmOnTerminal(c, yes)
}

const retirementNotice = api.RetirementEffect + ". That cannot be undone."

func confirmOnTerminal(c *cobra.Command, yes bool) error {
	return cli.Confirm(c, yes || cli.Terminal(c) == nil, "Proceed?")
}

// printCredentials describes what has become of an operator's credentials after their access was revoked or reduced.
func printCredentials(w io.Writer, o *api.Operator) {
	if o.RetiresShared {
		fmt.Fprintln(w, "The site retires the shared credentials. During an update or a rotation of secrets, roost "+
			"site status shows that as pending.")
	}
	for _, c := range o.Credentials { // a controller of release 0.4 does not end these
		switch {
		case c.Expires.IsZero():
			fmt.Fprintf(w, "Their shared credentials for %s remain valid.\n", c.Component)
		case c.Expires.After(time.Now()):
			fmt.Fprintf(w, "Their credentials for %s may remain valid until %s.\n", c.Component,
				c.Expires.Local().Format("2006-01-02 15:04"))
		}
	}
}
