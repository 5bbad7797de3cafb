package command

import (
	"fmt"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/client"
)

func vmDeleteCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "delete VM", Aliases: []string{"rm"}, Short: "Delete a VM with its disks and snapshots",
		Long: "List the disks and snapshots of a VM, ask for confirmation, and delete them with the VM. Its floating " +
			"IPs are released. If the VM is still being created, cancel that.",
		Example: "  roost vm delete web", Args: cli.Exact(1),
	}
	yes := c.Flags().Bool("yes", false, "do not ask for confirmation")
	return changeVM(c, "VM %s is deleted.", func(site *client.Client, args []string) (*api.VMOperation, error) {
		vm, err := site.VM(c.Context(), args[0])
		if err != nil {
			return nil, err
		}
		for _, disk := range vm.Disks {
			fmt.Fprintln(c.ErrOrStderr(), cli.Printable("Disk "+describeDisk(disk)))
		}
		for _, snapshot := range vm.Snapshots {
			fmt.Fprintln(c.ErrOrStderr(), cli.Printable("Snapshot "+snapshot.Name))
		}
		question := cli.Printable("Delete VM " + vm.Name + " with its disks and snapshots?")
		if err := cli.Confirm(c, *yes, question); err != nil {
			return nil, err
		}
		if op := vm.Operation; op != nil && op.Action == api.VMCreation {
			op, err = site.CancelVMOperation(c.Context(), op.ID)
			if err == nil {
				op, err = awaitVMOperation(c.Context(), c, site, op, continuingVMOperation(c, op))
			}
			if op.State == api.Failed && op.ErrorCode == api.CodeCanceled {
				op.State = api.Done
				return op, nil
			} else if err != nil {
				return op, err
			}
			vm.ID = op.VM // it was complete already
		}
		return site.DeleteVM(c.Context(), vm.ID)
	})
}
