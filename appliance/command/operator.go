package command

import (
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
)

// Operator returns the verbs that manage who may use a site.
func Operator() *cobra.Command {
	return cli.Noun(
		"operator",
		"Manage who may use a site: admins, operators and readers",
		operatorListCommand(),
		operatorAddCommand(),
		operatorRenewCommand(),
		operatorRemoveCommand(),
		operatorKeyCommand(),
	)
}

// printCredentials lists the credentials that an operator can still use after their access was revoked or reduced.
func printCredentials(w io.Writer, o *api.Operator) {
	for i, held := range o.Credentials {
		if i == 0 {
			fmt.Fprintln(w, "Credentials that they already have for the site's components stay valid:")
		}
		end := "without expiry: all operators of a role share these keys"
		if !held.Expires.IsZero() {
			end = "until " + held.Expires.Local().Format("2006-01-02 15:04")
		}
		fmt.Fprintf(w, "  %s, issued on %s, %s\n", held.Component, day(held.Issued), end)
	}
	if o.Added.IsZero() {
		fmt.Fprintln(w, "For earlier credentials, see \"issue certificates\" in roost audit.")
	}
}
