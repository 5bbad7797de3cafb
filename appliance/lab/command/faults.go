package command

import (
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"roost/appliance/cli"
	"roost/appliance/lab"
)

func diskCommand(open opener) *cobra.Command {
	actions := []string{string(lab.DiskFails), string(lab.DiskStalls), string(lab.DiskWorks)}
	c := &cobra.Command{
		Use: "disk MACHINE fail|stall|repair", Short: "Make a machine's disk fail or hang", Args: cli.Exact(2),
		Long: "Make a machine's system disk or data disk return I/O errors, or hang. The disk keeps its data.\n\n" +
			"The faults of a VM end when it is powered off. Containers need roost lab up --disk-faults. Their " +
			"system disk is only /var, a stall blocks only writes and ends at a reset or power-off, and a failed " +
			"disk can be repaired only while the container is off.",
		Example:           "  roost lab disk c2 stall\n  roost lab disk c2 fail --data 1",
		ValidArgsFunction: open.complete(actions...),
	}
	data := c.Flags().Int("data", 0, "number of the data disk, from 1; without it, the system disk")
	c.RunE = func(c *cobra.Command, args []string) error {
		if !slices.Contains(actions, args[1]) {
			return cli.Usage(c, fmt.Errorf("unknown action %q: want %s", args[1], cli.Either(actions)))
		}
		m, err := open.machine(args[0])
		if err != nil {
			return err
		}
		return m.SetDiskFault(c.Context(), *data, lab.DiskFault(args[1]))
	}
	return c
}

func delayCommand(open opener) *cobra.Command {
	return &cobra.Command{
		Use: "delay MACHINE DURATION", Short: "Make a machine boot as slowly as a server", Args: cli.Exact(2),
		Long: "Make a machine wait after each power-on, like a server in its self-test. Its BMC reports it as on. " +
			"A container also waits at each restart. The duration 0 removes the delay.",
		Example:           "  roost lab delay c2 15m",
		ValidArgsFunction: open.complete(),
		RunE: func(c *cobra.Command, args []string) error {
			d, err := time.ParseDuration(args[1])
			if err != nil || d < 0 {
				return cli.Usage(c, fmt.Errorf("cannot use %q as delay: want a duration such as 5m", args[1]))
			}
			m, err := open.machine(args[0])
			if err != nil {
				return err
			}
			return m.SetBootDelay(d)
		},
	}
}
