package command

import (
	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/client"
)

func vmSnapshotCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "snapshot VM [NAME]", Short: "Take, revert to or delete a snapshot of a VM's disks",
		Long: "Take a snapshot of the disks of a VM. Its default name is the time in UTC, and roost vm show lists " +
			"it. If the guest runs QEMU's guest agent, its file systems are frozen meanwhile.\n\n" +
			"A revert needs a stopped VM, and with Ceph the newest snapshot. To use an older one, create another VM " +
			"with the image VM@NAME.",
		Example: "  roost vm snapshot web before-upgrade\n  roost vm snapshot web before-upgrade --revert",
	}
	revert := c.Flags().Bool("revert", false, "return the disks to the snapshot")
	remove := c.Flags().Bool("delete", false, "delete the snapshot")
	yes := c.Flags().Bool("yes", false, "do not ask for confirmation")
	c.MarkFlagsMutuallyExclusive("revert", "delete")
	c.Args = func(c *cobra.Command, args []string) error {
		if *revert || *remove {
			return cli.Exact(2)(c, args)
		}
		return cli.Between(1, 2)(c, args)
	}
	return changeVM(c, "%s: done", func(site *client.Client, args []string) (*api.VMOperation, error) {
		vm := args[0]
		name := append(args, "")[1]
		switch {
		case *revert:
			if err := cli.Confirm(c, *yes, "Discard all changes on the disks of "+vm+" since "+name+"?"); err != nil {
				return nil, err
			}
			return site.RevertVM(c.Context(), vm, name)
		case *remove:
			if err := cli.Confirm(c, *yes, "Delete snapshot "+name+" of "+vm+"?"); err != nil {
				return nil, err
			}
			return site.DeleteVMSnapshot(c.Context(), vm, name)
		}
		return site.SnapshotVM(c.Context(), vm, api.VMSnapshotRequest{Name: name})
	})
}
