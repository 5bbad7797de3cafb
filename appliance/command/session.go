package command

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/client"
)

// Session returns the verbs for browsers that are signed in to the web console.
func Session() *cobra.Command {
	return Noun("session", "Show and sign out browsers of the web console", sessionList(), sessionEnd())
}

func sessionList() *cobra.Command {
	c := &cobra.Command{
		Use:     "list",
		Aliases: []string{"ls"},
		Short:   "List the browsers that are signed in to the web console",
		Long:    "List the browsers that are signed in to the web console: your own, and for admins everybody's.",
		Args:    Exact(0),
	}
	format := WideFlag(c)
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

func sessionTable(sessions []api.Session) Table {
	t := Table{
		Value: sessions,
		Head:  []string{"ID", "OPERATOR", "ROLE", "BROWSER", "ADDRESS", "SINCE", "UNTIL", "LAST USED"},
		Wide:  []string{"ROLE", "SINCE", "LAST USED"},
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

func sessionEnd() *cobra.Command {
	return &cobra.Command{
		Use:   "end SESSION",
		Short: "Sign a browser out of the web console at once",
		Long: "Sign a browser out of the web console at once, such as that of a lost phone. SESSION is an ID as\n" +
			"roost session list shows it.",
		Args:              Exact(1),
		ValidArgsFunction: first(sessions),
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

// sessions completes the ids of browsers' sessions.
func sessions(c *cobra.Command, _ []string, _ string) ([]string, cobra.ShellCompDirective) {
	return ofSite(c, func(ctx context.Context, site *client.Client) (ids []string, err error) {
		all, err := site.Sessions(ctx)
		for _, s := range all {
			ids = append(ids, cobra.CompletionWithDesc(s.ID, s.Operator+", "+s.Browser()))
		}
		return ids, err
	}), cobra.ShellCompDirectiveNoFileComp
}
