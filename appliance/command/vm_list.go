package command

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/client"
)

func vmListCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "list", Aliases: []string{"ls"}, Short: "List VMs with their addresses",
		Long: "List the VMs of OpenStack's project admin, including those that other clients have created. " +
			"roost workload list has the VMs of all projects.",
		Example: "  roost vm list -o wide", Args: cli.Exact(0),
	}
	format := cli.WideFlag(c)
	onVM(c, func(site *client.Client, _ []string) error {
		all, err := site.VMs(c.Context())
		if err != nil {
			return err
		}
		return vmTable(all).Print(c.OutOrStdout(), *format)
	}).ValidArgsFunction = cobra.NoFileCompletions
	return c
}

func vmTable(all *api.VMs) cli.Table {
	t := cli.Table{
		Head: []string{"NAME", "STATE", "HOST", "CPUS", "MEMORY", "ADDRESSES", "IMAGE", "ID"},
		Wide: []string{"IMAGE", "ID"}, Value: all,
	}
	for _, vm := range all.Items {
		cpus := "-"
		memory := "-"
		if vm.CPUs > 0 {
			cpus = fmt.Sprint(vm.CPUs)
			memory = api.FormatVMSize(vm.Memory)
		}
		t.Rows = append(t.Rows, []string{
			vm.Name, vmStatus(&vm), dash(vm.Host), cpus, memory, dash(strings.Join(vm.Addresses(), ",")),
			dash(vm.Image), dash(vm.ID),
		})
	}
	return t
}

// vmStatus returns the state of a VM with its current activity.
func vmStatus(vm *api.VM) string {
	switch {
	case vm.Operation != nil && vm.Operation.Step != "":
		return vm.State + " (" + vm.Operation.Step + ")"
	case vm.Task != "":
		return vm.State + " (" + strings.ReplaceAll(vm.Task, "_", " ") + ")"
	}
	return vm.State
}

func vmShowCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "show VM", Short: "Show a VM with its disks, NICs, snapshots and last operation",
		Long: "Show a VM with its disks, NICs, snapshots and last operation.\n\n" +
			"Each NIC has the state of its port, its DHCP leases, its interface on the host, and its traffic, which " +
			"the host counts every ten seconds. If these suggest a fault, such as a guest without a driver, a " +
			"diagnosis names the next step. The leases of DHCP servers outside the site are not known.",
		Example: "  roost vm show web", Args: cli.Exact(1),
	}
	format := cli.OutputFlag(c)
	return onVM(c, func(site *client.Client, args []string) error {
		vm, err := site.VM(c.Context(), args[0])
		var last *api.VMOperation
		ref := args[0]
		if vm.ID != "" {
			ref = vm.ID
		}
		if history, _ := site.VMOperations(c.Context(), ref); len(history.Items) > 0 { // it is only an addition
			last = &history.Items[len(history.Items)-1]
		}
		switch {
		case api.NotFound.In(err) && last != nil && last.Action == api.VMCreation && last.State == api.Failed:
			return fmt.Errorf("cannot show VM %s: its creation has failed: %s", last.Name, last.Error)
		case err != nil:
			return err
		case *format != "table":
			return cli.Table{Value: vm}.Print(c.OutOrStdout(), *format)
		}
		printVM(c.OutOrStdout(), vm, last)
		return nil
	})
}

// printVM prints a VM for people. last may be nil.
func printVM(w io.Writer, vm *api.VM, last *api.VMOperation) {
	line := func(name, value string) {
		if value != "" {
			fmt.Fprintf(w, "%-16s%s\n", name+":", cli.Printable(value))
		}
	}
	line("Name", vm.Name)
	line("ID", vm.ID)
	line("State", vmStatus(vm))
	line("Fault", vm.Fault)
	line("Host", vm.Host)
	if vm.CPUs > 0 {
		line("CPUs", fmt.Sprint(vm.CPUs))
		line("Memory", api.FormatVMSize(vm.Memory))
	}
	line("Image", vm.Image)
	line("Profile", vm.OS)
	if vm.TPM {
		line("TPM", "2.0")
	}
	if vm.StartOrder != nil {
		line("Start order", fmt.Sprint(*vm.StartOrder))
	}
	for _, disk := range vm.Disks {
		line("Disk", describeDisk(disk))
	}
	for _, nic := range vm.NICs {
		printNIC(line, &nic)
	}
	for _, snapshot := range vm.Snapshots {
		line("Snapshot", snapshot.Name+", "+ago(snapshot.Created))
	}
	for _, disk := range vm.Disks {
		if disk.ISO != "" && disk.Volume == "" { // the VM would boot from it forever
			line("Next step", "after the installation, run roost vm disk remove "+vm.Name+" "+disk.Name)
		}
	}
	if last != nil {
		line("Last operation", strings.TrimSuffix(
			fmt.Sprintf("%s by %s, %s: %s: %s", last.Action, last.By, ago(last.Started), last.State, last.Error), ": "))
	}
}

// printNIC prints a NIC, and below it its state. line omits empty values.
func printNIC(line func(name, value string), nic *api.VMNIC) {
	text := strings.Join(append([]string{nic.MAC + " on " + nic.Network}, nic.Addresses...), ", ")
	if nic.FloatingIP != "" {
		text += ", floating IP " + nic.FloatingIP
	}
	line("NIC", text)
	line("  Port", nic.Port)
	for _, lease := range nic.Leases {
		line("  Lease", lease.Describe(time.Now()))
	}
	if nic.Port != "" && len(nic.Leases) == 0 { // release 0.4 reports neither
		line("  Lease", "none from the site")
	}
	if t := nic.Traffic; t != nil {
		line("  Interface", strings.TrimSuffix(t.Interface+" on the host, "+t.Model, ", "))
		line("  Sent", t.Sent.String())
		line("  Received", t.Received.String())
		line("  Counted", t.Period()+", until "+t.Measured.Local().Format(time.TimeOnly))
	}
	if d := nic.Diagnosis; d != nil {
		line("  Diagnosis", d.Text)
		line("  Next step", d.Remedy)
		line("  Command", d.Next)
	}
}

func describeDisk(disk api.VMDisk) string {
	if disk.ISO != "" {
		return disk.Name + ", CD-ROM with " + disk.ISO
	}
	text := disk.Name + ", " + api.FormatVMSize(disk.Size)
	if disk.Root {
		text += ", root"
	}
	if disk.Keep {
		text += ", outlasts the VM as volume " + disk.Volume
	}
	return text
}
