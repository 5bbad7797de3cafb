package command

import (
	"fmt"

	"github.com/spf13/cobra"

	"roost/appliance/cli"
)

func sessionEndCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "end SESSION",
		Short: "End a web console session",
		Long: "End a web console session immediately, for example that of a lost phone. SESSION is an ID from roost " +
			"session list.",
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
			_, err = fmt.Fprintf(c.OutOrStdout(), "Signed out %s of %s at %s.\n", s.Browser(), s.Operator, s.Source)
			return err
		},
	}
}
