package command

import (
	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/client"
)

func vmDiskCommand() *cobra.Command {
	return cli.Noun("disk", "Add and remove the disks of a VM", vmDiskAddCommand(), vmDiskRemoveCommand())
}

func vmDiskAddCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "add VM", Short: "Add an empty disk in Ceph to a VM", Example: "  roost vm disk add web --size 100G",
		Args: cli.Exact(1),
	}
	var in api.VMDiskRequest
	c.Flags().Var((*vmSize)(&in.Size), "size", "size of the disk")
	c.MarkFlagsOneRequired("size")
	return changeVM(c, "VM %s has the new disk.", func(site *client.Client, args []string) (*api.VMOperation, error) {
		return site.AddVMDisk(c.Context(), args[0], in)
	})
}

func vmDiskRemoveCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "remove VM DISK", Aliases: []string{"rm"}, Short: "Remove a disk or an ISO from a VM",
		Long: "Remove a disk or an ISO from a VM. DISK is a name from roost vm show. A disk is deleted with its data, " +
			"unless it is a volume that outlasts the VM. The image of an ISO remains. Without Ceph, the removal of an " +
			"ISO restarts the VM.",
		Example: "  roost vm disk remove web sdb", Args: cli.Exact(2),
	}
	yes := c.Flags().Bool("yes", false, "do not ask for confirmation")
	const done = "The disk is removed from VM %s."
	return changeVM(c, done, func(site *client.Client, args []string) (*api.VMOperation, error) {
		vm, err := site.VM(c.Context(), args[0])
		for _, d := range vm.Disks {
			if (d.Name == args[1] || d.Volume == args[1]) && d.ISO == "" && !d.Keep && !d.Root {
				err = cli.Confirm(c, *yes, cli.Printable("Delete disk "+describeDisk(d)+", with its data?"))
			}
		}
		if err != nil {
			return nil, err
		}
		return site.RemoveVMDisk(c.Context(), args[0], args[1])
	})
}

func vmNICCommand() *cobra.Command {
	add := &cobra.Command{
		Use: "add VM", Short: "Add a network interface to a VM", Example: "  roost vm nic add web --vlan 20",
		Args: cli.Exact(1),
	}
	var in api.VMNICRequest
	networkFlags(add, &in)
	changeVM(add, "VM %s has the new NIC.", func(site *client.Client, args []string) (*api.VMOperation, error) {
		return site.AddVMNIC(add.Context(), args[0], in)
	})
	remove := &cobra.Command{
		Use: "remove VM MAC", Aliases: []string{"rm"}, Short: "Remove a network interface from a VM",
		Example: "  roost vm nic remove web fa:16:3e:12:34:56", Args: cli.Exact(2),
	}
	const done = "The NIC is removed from VM %s."
	changeVM(remove, done, func(site *client.Client, args []string) (*api.VMOperation, error) {
		return site.RemoveVMNIC(remove.Context(), args[0], args[1])
	})
	return cli.Noun("nic", "Add and remove the network interfaces of a VM", add, remove)
}
