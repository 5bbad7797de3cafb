// Package hypervisor runs OpenStack's VMs on a host ([Agent]).
//
// Compute hosts run nova-compute, libvirt, QEMU, Open vSwitch and ovn-controller, also as our units. They use KVM and
// the kernel datapath if available, otherwise emulation and the userspace datapath. The Open vSwitch database is in
// /run: OVN, libvirt and the units populate it at each start, so no stale VM ports remain after a power cut, and no
// release has to read another's schema. Programs get privileges as capabilities; there is no sudo. Libvirt and the
// metadata agent share the host's mount namespace, because other programs use their mounts. At shutdown nova-compute
// stops first, then the VMs are shut down (shutdown.go). The host resumes those that were running (resume.go), and
// restarts those that crash (crashes.go). If it also runs pods, its memory is divided between both.
//
// A physical network in the configuration is an Open vSwitch bridge with one NIC of the host as its port, or none.
// That NIC is dedicated to the network: one with a host address is rejected, because the switch would take its
// packets. A network shares a NIC with the host through a Linux bridge.
//
// Devices (devices.go, dpdk.go): the host binds PCI functions, and nova and libvirt never rebind them. A flavor
// selects them by name. A site that uses none of this gets none of its settings.
//
// Several hosts ([api.Cloud]): a hypervisor reaches the control plane through a [tlsproxy.Relay], and drains itself
// through nova's API. libvirt's hook asks the site before each start, so that no VM runs twice (hook.go).
//
// Rejected: Debian's units of libvirtd and Open vSwitch (they start each other by sockets and scripts, and keep state
// in /etc); an sshd for nova's resize (with disks in Ceph it would copy nothing that is needed); a CPU model chosen by
// the site (it would silently slow VMs down); PCI devices in placement (a hypervisor cannot turn that off again, so a
// rollback would stop nova-compute); aliases by vendor and device ID (the control plane would restart for each new
// card, and a flavor could take a function of a network).
package hypervisor
