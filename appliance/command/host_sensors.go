package command

import (
	"fmt"

	"github.com/spf13/cobra"

	"roost/appliance/cli"
)

func hostSensorsCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "sensors HOST", Short: "List the temperatures, fans and power supplies of a host",
		Long: "List the sensors of a host's BMC. The site reads them every two minutes; " +
			"roost host bmc HOST --check reads them now.",
		Args: cli.Exact(1), ValidArgsFunction: cli.FirstArg(completeHosts),
	}
	format := cli.WideFlag(c)
	log := c.Flags().Bool("log", false, "list the newest entries of the BMC's log instead")
	c.RunE = func(c *cobra.Command, args []string) error {
		site, err := connect(c)
		if err != nil {
			return err
		}
		defer site.Close()
		reading, err := site.Sensors(c.Context(), args[0])
		if err != nil {
			return err
		}
		t := cli.Table{Value: reading, Head: []string{"SENSOR", "KIND", "READING", "HEALTH"}}
		for _, s := range reading.Sensors {
			t.Rows = append(t.Rows, []string{s.Name, s.Kind, dash(s.Reading()), s.Health})
		}
		if *log {
			t.Head = []string{"ID", "TIME", "SEVERITY", "MESSAGE"}
			t.Rows = nil
			for _, e := range reading.Events {
				t.Rows = append(t.Rows, []string{e.ID, ago(e.Time), dash(string(e.Severity)), e.Text})
			}
		}
		if err := t.Print(c.OutOrStdout(), *format); err != nil || reading.Problem == "" {
			return err
		}
		return fmt.Errorf("cannot read all sensors of host %s: %s", args[0], reading.Problem)
	}
	return c
}
