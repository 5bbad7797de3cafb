package linux

import (
	"errors"

	"roost/appliance/api"
)

// Contained reports whether this machine is a lab container: real systemd on a root image, with the kernel and
// hardware of the lab's host. It keeps its state in [ContainerState] and uses the simulated disk of package labdisk.
func (b *Boot) Contained() bool { return b.Origin == "container" }

// ContainerState is the directory that a container uses as its install disk.
const ContainerState = "/var"

// ErrContainer is wrapped by every error for an operation that a container does not support.
var ErrContainer = errors.New("this machine is a container of the lab")

// Describe replaces the detected hardware of a container with the hardware that the lab assigned to it. Otherwise all
// containers on one computer would claim the same identity and offer its real disks as install targets.
func (b *Boot) Describe(i *api.Inventory) {
	if !b.Contained() || b.Hardware == nil {
		return
	}
	i.System = b.Hardware.System
	i.Firmware = b.Hardware.Firmware
	i.Disks = b.Hardware.Disks
	i.NICs = b.Hardware.NICs
	i.PCI = nil
	i.BMC = ""
}
