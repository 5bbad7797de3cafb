// Package device gives a host's PCI devices to their owners, as [spec.Config].Devices assigns them: it creates SR-IOV
// virtual functions, sets their MAC addresses, and binds drivers.
//
// The daemon's sandbox cannot write to sysfs, so [Agent] has [Binder] run in roost-devices.service, and raises alarms
// for its result. Components call [Bound] before they start a service that uses devices.
//
// Promises:
//   - A card is not touched if it is not the recorded one, or if the host uses it ([api.Inventory.CheckDevice]).
//   - A card that was never given away is not touched early in a boot, when its disks and leases may still be missing.
//   - A failed bind is undone, and not repeated until the entry changes or the host restarts. One that has stopped the
//     host twice is not repeated until the entry changes.
//   - A function is never taken from a program that has it open through vfio.
//   - A device that fails blocks neither the others nor the components. Without devices no process starts.
//
// Rejected: binding before udev, or by vfio-pci.ids (nothing can be checked that early, and IDs also match the host's
// own NIC); driverctl and the SR-IOV network operator (they check neither the card nor its users).
package device
