package command

import (
	"fmt"

	"github.com/spf13/cobra"

	"roost/appliance/cli"
)

func sessionEndCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "end SESSION",
		Short: "Sign a browser out of the web console at once",
		Long: "Sign a browser out of the web console at once, such as that of a lost phone. SESSION is an ID as\n" +
			"roost session list shows it.",
		Args:              cli.Exact(1),
		ValidArgsFunction: cli.FirstArg(completeSessions),
		RunE: func(c *cobra.Command, args []string) error {
			site, err := connect(c)
			if err != nil {
				return err
			}
			defer site.Close()
			s, err := site.EndSession(c.Context(), args[0])
			if err != nil {
				return err
			}
			_, err = fmt.Fprintf(c.OutOrStdout(), "%s of %s at %s is signed out.\n", s.Browser(), s.Operator, s.Source)
			return err
		},
	}
}
