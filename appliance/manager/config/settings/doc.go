// Package settings applies [spec.System] to a host: proxy, CAs, time zone, sysctls, kernel modules, PTP and syslog.
//
// [Render] writes the files at boot, and [Agent] follows changes. The daemon's sandbox cannot change the kernel, so
// [Kernel] runs in roost-kernel.service, which the agent starts and which also runs before udev at boot.
//
// Promises:
//   - A removed setting is undone. If only a restart can apply or undo it, the alarm restart-required is active.
//   - A setting that fails is reported and retried, and does not block the others or the boot.
//   - Without settings no process starts, and no unit waits at boot.
//   - A container never adjusts the clock, loads a module or writes a sysctl outside its network namespace.
//
// Rejected: ordering roost-render.service before udev (it would delay every boot); unloading modules (the kernel
// unloads the driver of a NIC that is in use).
package settings
