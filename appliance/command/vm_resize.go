package command

import (
	"slices"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/client"
)

func vmResizeCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "resize VM", Short: "Change the CPUs or the memory of a VM, or grow a disk",
		Long: "Change the CPUs or the memory of a VM, or grow a disk. A volume in Ceph grows while the VM runs; the " +
			"guest must then grow its file system. Other changes restart a running VM.",
		Example: "  roost vm resize web --cpus 4 --memory 8G\n  roost vm resize web --disk 200G --device sdb",
		Args:    cli.Exact(1),
	}
	var in api.VMResizeRequest
	f := c.Flags()
	f.IntVar(&in.CPUs, "cpus", 0, "new number of virtual CPUs")
	f.Var((*vmSize)(&in.Memory), "memory", "new size of the memory")
	f.Var((*vmSize)(&in.Disk), "disk", "new size of the disk")
	f.StringVar(&in.Device, "device", "", "name of the disk, as in roost vm show (default: the root disk)")
	yes := f.Bool("yes", false, "do not ask for confirmation of a restart")
	c.MarkFlagsOneRequired("cpus", "memory", "disk")
	return changeVM(c, "VM %s is resized.", func(site *client.Client, args []string) (*api.VMOperation, error) {
		vm, err := site.VM(c.Context(), args[0])
		if err == nil && vm.State == api.VMRunning && in.Validate() == nil && needsRestart(vm, in) {
			err = cli.Confirm(c, *yes, cli.Printable("This restarts VM "+vm.Name+". Resize it?"))
		}
		if err != nil {
			return nil, err
		}
		return site.ResizeVM(c.Context(), args[0], in)
	})
}

func needsRestart(vm *api.VM, in api.VMResizeRequest) bool {
	growsLocal := slices.ContainsFunc(vm.Disks, func(d api.VMDisk) bool {
		return d.Root && d.Volume == "" && in.Disk > d.Size && (in.Device == "" || in.Device == d.Name)
	})
	return growsLocal || in.CPUs > 0 && in.CPUs != vm.CPUs || in.Memory > 0 && in.Memory != vm.Memory
}

func vmMigrateCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "migrate VM", Short: "Move a VM to another hypervisor",
		Long:    "Move a VM to another hypervisor. A running VM keeps running. The cloud needs Ceph.",
		Example: "  roost vm migrate web --to worker-1", Args: cli.Exact(1),
	}
	var in api.VMMigrateRequest
	c.Flags().StringVar(&in.Host, "to", "", "name of the target host (default: the scheduler's choice)")
	cli.Offer(c, "to", completeHosts)
	return changeVM(c, "VM %s has migrated.", func(site *client.Client, args []string) (*api.VMOperation, error) {
		return site.MigrateVM(c.Context(), args[0], in)
	})
}
