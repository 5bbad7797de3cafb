package command

import (
	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
)

// addHardwareFlags adds the flags that override the virtual hardware of a restored VM.
func addHardwareFlags(c *cobra.Command, h *api.VMHardware) {
	choose := func(value *string, name, what string, choices ...string) {
		c.Flags().StringVar(value, name, "", what+" of the new VM: "+cli.Either(choices)+" (default: as saved)")
		cli.Restrict(c, name, choices...)
	}
	choose(&h.Firmware, "firmware", "firmware", "bios", "uefi")
	choose(&h.Machine, "machine", "chipset", "q35", "pc")
	choose(&h.DiskBus, "disk-bus", "bus for all disks", api.VMDiskBuses()...)
	choose(&h.NICModel, "nic-model", "model of all NICs", api.VMNICModels()...)
	c.Flags().BoolVar(&h.NoExtraSpecs, "no-extra-specs", false,
		"create the VM without the extra specs of its flavor, such as PCI devices")
}
