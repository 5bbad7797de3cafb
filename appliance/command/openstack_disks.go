package command

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/command/follow"
)

// diskMoveFlags are the flags of roost openstack move-disks.
type diskMoveFlags struct {
	want   api.AdminRequest
	wait   cli.Wait
	yes    bool
	format *string
}

func openstackMoveDisksCommand() *cobra.Command {
	var flags diskMoveFlags
	c := &cobra.Command{
		Use:   "move-disks HOST",
		Short: "Move the local disks of a host's VMs to Ceph",
		Long: "Move the disks of VMs from a host's system disk to Ceph, so that the VMs can migrate and be " +
			"evacuated. The command shows the space and time that this needs, and asks for confirmation.\n\n" +
			"The site locks the host, which shuts these VMs down. After the copy it unlocks the host, unless that " +
			"was locked before, and the VMs start again. roost host unlock cancels the copy, and starts the VMs " +
			"from their local disks.",
		Example: "  roost openstack move-disks controller-0 --dry-run\n" +
			"  roost openstack move-disks controller-0 --wait",
		Args: cli.Exact(1), ValidArgsFunction: cli.FirstArg(completeHosts),
		RunE: func(c *cobra.Command, args []string) error { return moveDisks(c, args[0], &flags) },
	}
	flags.format = cli.WideFlag(c)
	c.Flags().BoolVar(&flags.want.DryRun, "dry-run", false, "only show the forecast and any blockers")
	c.Flags().BoolVar(&flags.want.Force, "force", false, "override blockers, such as too little space in Ceph")
	c.Flags().BoolVarP(&flags.yes, "yes", "y", false, "do not ask for confirmation")
	flags.wait.Define(c, "wait until the disks have moved")
	return c
}

func moveDisks(c *cobra.Command, host string, flags *diskMoveFlags) error {
	site, err := connect(c)
	if err != nil {
		return err
	}
	defer site.Close()
	plan, err := site.MoveDisks(c.Context(), host, api.AdminRequest{DryRun: true})
	if err != nil {
		return err
	}
	verb := adminVerb{effects: func(h *api.Host) [][]string { return diskMoveEffects(h, plan.Forecast) }}
	if flags.want.DryRun {
		return verb.impactTable(plan).Print(c.OutOrStdout(), *flags.format)
	}
	h := plan.Host
	if plan.Unchanged {
		printUnchanged(c, "host "+h.Name+" is already moving its disks")
	} else {
		if err := api.Refusal("move the disks of", h.Name, plan.Blockers, flags.want.Force); err != nil {
			return err
		}
		verb.printImpact(c.ErrOrStderr(), plan)
		if err := cli.Confirm(c, flags.yes, "Lock "+h.Name+", and keep these VMs down during the copy?"); err != nil {
			return err
		}
		result, err := site.MoveDisks(c.Context(), h.ID, flags.want)
		if err != nil {
			return err
		}
		h = result.Host
	}
	if !flags.wait.On {
		return printAccepted(c, h, "Host "+h.Name+" is moving its disks.", *flags.format)
	}
	h, err = awaitHost(c, &flags.wait, site, h, disksMoved)
	if err != nil {
		return err
	}
	return printHost(c, h, *flags.format)
}

// diskMoveEffects returns the impact of a move as table rows. The forecast may be nil.
func diskMoveEffects(h *api.Host, f *api.DiskForecast) (rows [][]string) {
	if f == nil {
		return nil
	}
	if h.Lock == nil {
		rows = lockEffects(h)
	}
	return append(rows,
		[]string{h.Name, "space", fmt.Sprintf("disks: %d, with up to %d GiB; Ceph has room for %d GiB",
			f.Disks, f.Bytes>>30, f.Free>>30)},
		[]string{h.Name, "time", fmt.Sprintf("about %d min at 100 MB/s", f.Seconds/60+1)})
}

// disksMoved reports whether a host has moved its disks, and runs workloads again unless it remains locked.
func disksMoved(h *api.Host) follow.Progress {
	switch {
	case h.Lock != nil && h.Lock.MoveDisks:
		return follow.Progress{}
	case h.Cloud().LocalDisks.Count > 0:
		return follow.Failed(errors.New("host " + h.Name + " was unlocked, which has canceled the move"))
	case h.Lock != nil:
		return follow.Progress{Done: true}
	}
	return resumed(h)
}
