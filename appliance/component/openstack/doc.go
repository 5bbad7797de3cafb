// Package openstack runs OpenStack on the hosts of a site: the control plane on a controller ([Controller]), virtual
// machines ([Compute]), and the TLS front of the APIs ([Front]). [Authority] issues its secrets.
//
// A controller runs the stock services of the image as systemd units: MariaDB, RabbitMQ, memcached, OVN's databases,
// keystone, placement, glance, nova, neutron, cinder and horizon. Each has a few lines of settings, readable by its
// own user only, and one process with a few threads. (Nova's conductor and scheduler share a process, because most of
// their memory is common modules; nova's API has two processes, because it cannot use threads.) They listen on Unix
// sockets or the loopback interface. Only one small TLS terminator is reachable from outside, with a certificate of
// the site's authority. Independent steps run in parallel, because most of the time of a start is Python loading
// modules.
//
// Checks ask the services themselves: the databases for the revisions of their schemas, which are compared with the
// image's migrations, services through their sockets, and the APIs for the catalogue and declared resources.
//
// Network: ML2 with OVN. It needs no RPC server of neutron (three processes, 450 MB), and no DHCP or L3 agents; its
// databases and ovn-northd take 20 MB. A physical network in the configuration is a bridge of Open vSwitch with one
// interface of the host as its port, or none. That interface serves the network only: one with an address of the host
// is rejected, because the switch would take its packets.
//
// Storage: if the site runs Ceph, glance and cinder have a pool each, and keys for that pool only. Volumes are clones
// of raw images or copies of others, and belong to the site, not to the controller that created them. Without Ceph,
// images are files on the controller, and there are no volumes, because these must survive the loss of its disk.
//
// Hosts that run workloads run nova-compute, libvirt, QEMU, Open vSwitch and OVN's controller, also as units of ours.
// They use KVM and the kernel's switch if the machine has them, otherwise emulation and the switch in Open vSwitch's
// daemon. The database of Open vSwitch is in /run: OVN, libvirt and the units write its content at each start, so no
// ports of former machines remain after a power cut, and no release has to read another's schema. Programs get
// privileges as capabilities; there is no sudo. Libvirt and the metadata agent share the mounts of the host, because
// other programs use what they mount. At shutdown nova-compute stops first, then the machines are shut down; nova
// starts those again that ran. If the host runs pods, too, its memory is divided between both.
//
// Only users of keystone and the queue have passwords. The database identifies each service by its Unix user, which
// the kernel attests on a socket. Secrets are made once per site, kept in its store, issued to controllers over mutual
// TLS, and stored there in a directory of root and in settings that one group can read. They are never in arguments,
// units, logs or images.
//
// Alarms ([Controller.Checks], [Compute.Checks]) come from nova's tables, from the answers that the steps get anyway,
// and from the message queue. A virtual machine that its owner stopped, also from inside, has none.
//
// Rejected: Debian's init scripts and units (they guess arguments, start eight processes and write world-readable
// logs); TLS in each uwsgi (a second process each), nginx or haproxy (another package to maintain, while the Go
// program is in the image anyway and takes 15 MB); rabbitmqctl and the openstack command for setup (they start Erlang
// or Python for each query; RabbitMQ reads its users from a file, and one HTTP client writes the catalogue); LVM under
// cinder (volumes on one host's disk, and root privileges for the service); a marker file for migrated schemas (it
// would be wrong after a restore of the database; a table in the database records unfinished ones); Debian's units of
// libvirtd and Open vSwitch (they start each other by sockets and scripts, and keep state in /etc).
package openstack
