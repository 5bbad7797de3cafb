package command

import (
	"time"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
)

func sessionListCommand() *cobra.Command {
	c := &cobra.Command{
		Use:     "list",
		Aliases: []string{"ls"},
		Short:   "List web console sessions",
		Long:    "List your web console sessions. Admins see the sessions of all operators.",
		Args:    cli.Exact(0),
	}
	format := cli.WideFlag(c)
	c.RunE = func(c *cobra.Command, _ []string) error {
		site, err := connect(c)
		if err != nil {
			return err
		}
		defer site.Close()
		sessions, err := site.Sessions(c.Context())
		if err != nil {
			return err
		}
		return sessionTable(sessions).Print(c.OutOrStdout(), *format)
	}
	return c
}

func sessionTable(sessions []api.Session) cli.Table {
	t := cli.Table{
		Value: sessions,
		Head:  []string{"ID", "OPERATOR", "ROLE", "BROWSER", "ADDRESS", "STARTED", "EXPIRES", "LAST USED"},
		Wide:  []string{"ROLE", "STARTED", "LAST USED"},
	}
	minute := func(at time.Time) string {
		if at.IsZero() {
			return "-"
		}
		return at.Local().Format("2006-01-02 15:04")
	}
	for _, s := range sessions {
		browser := s.Browser()
		if s.Device {
			browser += ", enrolled"
		}
		t.Rows = append(t.Rows, []string{
			s.ID, s.Operator, s.Role, browser, s.Source, minute(s.Begun), minute(s.Expires), minute(s.Used),
		})
	}
	return t
}
