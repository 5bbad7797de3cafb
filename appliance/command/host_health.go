package command

import (
	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
)

func hostHealthCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "health HOST",
		Short: "Show a host's problems and the next step for each",
		Long: "Show a host's problems and the next step for each: its alarms, including shelved and pending ones, " +
			"and its failed health gates, components and releases.",
		Example:           "  roost host health worker-0\n  roost host health worker-0 -o json",
		Args:              cli.Exact(1),
		ValidArgsFunction: cli.FirstArg(completeHosts),
	}
	format := cli.OutputFlag(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		site, err := connect(c)
		if err != nil {
			return err
		}
		health, err := site.Health(c.Context(), args[0])
		if err != nil {
			return err
		}
		return healthTable(health).Print(c.OutOrStdout(), *format)
	}
	return c
}

func healthTable(health *api.Health) cli.Table {
	t := cli.Table{Value: health, Head: []string{"KIND", "NAME", "SEVERITY", "PROBLEM", "NEXT"}}
	for _, f := range health.Findings {
		t.Rows = append(t.Rows, []string{f.Kind, f.Name, dash(string(f.Severity)), f.Problem, dash(f.Next)})
	}
	if len(t.Rows) == 0 {
		t.Rows = [][]string{{"host", health.Host, "-", "none; the host is " + string(health.Availability), "-"}}
	}
	return t
}
