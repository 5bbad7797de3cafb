// Package openstack runs OpenStack on the hosts of a site: the control plane on a controller ([Controller]), VMs
// ([Compute]), and the TLS proxy in front of the APIs ([Front]). [Authority] issues its secrets.
//
// A controller runs the image's unmodified services as systemd units: MariaDB, RabbitMQ, memcached, the OVN databases,
// keystone, placement, glance, nova, neutron, cinder and horizon. Each has a short configuration, readable only by its
// own user, and one process with a few threads. (Nova's conductor and scheduler share a process, because most of their
// memory is common modules; nova's API has two processes, because it cannot use threads.) They listen on Unix sockets
// or the loopback interface. Only one small TLS proxy is reachable from outside, with a certificate from the site's
// CA. Independent steps run in parallel, because most of the startup time is Python loading modules.
//
// Checks query the services themselves: the databases for their schema revisions, which are compared with the image's
// migrations, services through their sockets, and the APIs for the catalog and the declared resources.
//
// Network: ML2/OVN. It needs no DHCP or L3 agents, and neutron's RPC server only for SR-IOV ports; its databases
// and ovn-northd take 20 MB. A physical network in the configuration is an Open vSwitch bridge with one NIC of the
// host as its port, or none. That NIC is dedicated to the network: one with a host address is rejected, because the
// switch would take its packets. A network shares a NIC with the host through a Linux bridge.
//
// Storage: if the site runs Ceph, glance and cinder each have a pool and its key; cinder's also writes snapshots of VMs
// to glance's pool. Package vmimage imports images as raw. Volumes are clones of raw images or copies of other images,
// and belong to the site, not to the controller that created them. Without Ceph, images are files on the controller,
// and there are no volumes, because volumes must survive the loss of its disk.
//
// Compute hosts run nova-compute, libvirt, QEMU, Open vSwitch and ovn-controller, also as our units. They use KVM and
// the kernel datapath if available, otherwise emulation and the userspace datapath. The Open vSwitch database is in
// /run: OVN, libvirt and the units populate it at each start, so no stale VM ports remain after a power cut, and no
// release has to read another's schema. Programs get privileges as capabilities; there is no sudo. Libvirt and the
// metadata agent share the host's mount namespace, because other programs use their mounts. At shutdown nova-compute
// stops first, then the VMs are shut down (shutdown.go). The host resumes those that were running (resume.go), and
// restarts those that crash (crashes.go). If it also runs pods, its memory is divided between both.
//
// Devices (devices.go, dpdk.go): the host binds PCI functions, and nova and libvirt never rebind them. A flavor selects
// them by name. A site that uses none of this gets none of its settings.
//
// Several hosts ([api.Cloud]): hypervisors reach the control plane through a [Relay]. Each drains itself through nova's
// API, and the control plane's host evacuates those that are fenced. claims.go keeps a VM from running twice. The
// control plane runs once, and fails over as a service group with its databases on a volume (volume.go).
//
// Only keystone users and the message queue have passwords. The database identifies each service by its Unix user,
// which the kernel attests on a socket. Secrets are generated once per site, kept in its store, issued to controllers
// over mutual TLS, and stored there in a root-only directory and in configuration files that one group can read. They
// are never in arguments, units, logs or images.
//
// Alarms ([Controller.Checks], [Compute.Checks]) come from nova's tables, from the results of the steps, and from the
// message queue. A VM that its owner stopped, even from inside the guest, raises none.
//
// Rejected: Debian's init scripts and units (they guess arguments, start eight processes and write world-readable
// logs); TLS in each uwsgi (a second process each), nginx or haproxy (another package to maintain, while the Go
// program is in the image anyway and takes 15 MB); rabbitmqctl and the openstack command for setup (they start Erlang
// or Python for each query; RabbitMQ reads its users from a file, and one HTTP client writes the catalog); LVM as
// cinder's backend (volumes on one host's disk, and root privileges for the service); a marker file for migrated
// schemas (it would be wrong after a restore of the database; a table in the database records unfinished ones);
// Debian's units of libvirtd and Open vSwitch (they start each other by sockets and scripts, and keep state in /etc);
// Galera and clustered OVN (three more quorums to form and repair); an sshd for nova's resize (with disks in Ceph it
// would copy nothing that is needed); a CPU model chosen by the site (it would silently slow VMs down); PCI devices
// in placement (a hypervisor cannot turn that off again, so a rollback would stop nova-compute); aliases by vendor and
// device ID (the control plane would restart for each new card, and a flavor could take a function of a network).
package openstack
