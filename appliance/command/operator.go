package command

import (
	"fmt"
	"io"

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
		operatorRetireSharedCommand(),
		operatorKeyCommand(),
		operatorExportCommand(),
	)
	c.Aliases = []string{"person"}
	return c
}

// printCredentials lists the credentials that an operator can still use after their access was revoked or reduced.
func printCredentials(w io.Writer, o *api.Operator) {
	listCredentials(w, o)
	if o.Added.IsZero() {
		fmt.Fprintln(w, "For earlier credentials, see \"issue certificates\" in roost audit.")
	}
}

func listCredentials(w io.Writer, o *api.Operator) {
	for i, credential := range o.Credentials {
		if i == 0 {
			fmt.Fprintln(w, "Component credentials that were already issued to them remain valid:")
		}
		end := "without expiry: all operators of a role share them until roost operator retire-shared"
		if !credential.Expires.IsZero() {
			end = "until " + credential.Expires.Local().Format("2006-01-02 15:04")
		}
		fmt.Fprintf(w, "  %s, issued on %s, %s\n", credential.Component, day(credential.Issued), end)
	}
}
