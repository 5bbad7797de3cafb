package command

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/client"
	"roost/appliance/command/follow"
)

const osdHelp = "OSD is its name, such as osd.3, or the configured path of its disk."

func cephRestartOSDCommand() *cobra.Command {
	return cephRepairCommand(&cobra.Command{
		Use: api.RestartOSD + " HOST OSD", Short: "Start an OSD that is down, without waiting for its back-off",
		Long: "Start an OSD that is down. An OSD that keeps failing is otherwise restarted after growing delays, " +
			"of up to four hours. " + osdHelp,
		Example: "  roost ceph restart-osd storage-0 osd.3",
	}, "", "The OSD is starting.")
}

func cephRecreateOSDCommand() *cobra.Command {
	return cephRepairCommand(&cobra.Command{
		Use: api.RecreateOSD + " HOST OSD", Short: "Replace a damaged OSD with an empty one on the same disk",
		Long: "Purge an OSD, erase its disk, and create a new OSD there. Ceph then restores the data from the " +
			"other replicas. It is refused if the OSD is up, or may have the only copy of any data. " + osdHelp,
		Example: "  roost ceph recreate-osd storage-0 osd.3",
	}, "Erase the disk of this OSD?", "The disk is erased. The host creates a new OSD, and Ceph restores its data.")
}

func cephResetMonitorCommand() *cobra.Command {
	return cephRepairCommand(&cobra.Command{
		Use: api.ResetMonitor + " HOST", Short: "Replace a monitor's damaged database with a copy from the others",
		Long: "Rename the database of a host's monitor, which then copies that of the other monitors. It is " +
			"refused unless those have a quorum without it.",
		Example: "  roost ceph reset-monitor controller-1",
	}, "", "The database is renamed, and the monitor joins the others again.")
}

func cephPruneCommand() *cobra.Command {
	return cephRepairCommand(&cobra.Command{
		Use: api.PruneCeph + " HOST", Short: "Delete Ceph's crash dumps and former monitor databases on a host",
		Long: "Free space on a host's system disk. This deletes the crash dumps of Ceph's daemons, and the " +
			"databases that were kept when a monitor was removed, reset or rebuilt. The current database stays.",
		Example: "  roost ceph prune controller-1",
	}, "Delete the crash dumps and former monitor databases?", "The crash dumps and former databases are deleted.")
}

// cephRepairCommand completes a command whose name is the action of a repair. question is empty if it deletes nothing.
func cephRepairCommand(c *cobra.Command, question, done string) *cobra.Command {
	yes := true
	if question != "" {
		c.Flags().BoolVar(&yes, "yes", false, "do not ask for confirmation")
	}
	c.Long += "\n\nThe command waits for the host's result. It needs the role operator."
	c.Args = cli.Exact(strings.Count(c.Use, " "))
	c.ValidArgsFunction = cli.FirstArg(completeHosts)
	c.RunE = func(c *cobra.Command, args []string) error {
		request := api.CephRepairRequest{Schema: 1, Action: c.Name(), Host: args[0], OSD: strings.Join(args[1:], "")}
		if err := request.Validate(); err != nil {
			return cli.Usage(c, err)
		}
		site, err := connect(c)
		if err != nil {
			return err
		}
		defer site.Close()
		if err := cli.Confirm(c, yes, question); err != nil {
			return err
		}
		repair, err := site.RepairCeph(c.Context(), request)
		if err != nil {
			return err
		}
		fmt.Fprintf(c.ErrOrStderr(), "Waiting for host %s.\n", args[0])
		if err := awaitRepair(c, site, repair); err != nil {
			return err
		}
		fmt.Fprintln(c.ErrOrStderr(), done)
		return nil
	}
	return c
}

// awaitRepair returns the result of a repair.
func awaitRepair(c *cobra.Command, site *client.Client, repair *api.CephRepair) error {
	health := "roost host health " + repair.Host + cli.SiteFlag(c)
	options := follow.Options{Subject: "the repair", Hint: health + " shows its effect", Timeout: api.CephRepairPeriod}
	err := follow.Until(c.Context(), c.ErrOrStderr(), options, func(ctx context.Context) (follow.Progress, error) {
		h, err := site.Host(ctx, repair.Host)
		switch {
		case err != nil || !h.CephRepair.Ends(repair):
			return follow.Progress{}, err
		case h.CephRepair.Error != "":
			return follow.Failed(errors.New(h.CephRepair.Error)), nil
		}
		return follow.Progress{Done: true}, nil
	})
	if follow.TimedOut(err) {
		return errors.New("the repair has expired without a result; see " + health)
	}
	return err
}
