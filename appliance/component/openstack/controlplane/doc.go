// Package controlplane runs OpenStack's control plane on a controller ([Agent]), and evacuates lost hypervisors.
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
// Network: ML2/OVN. It needs no DHCP or L3 agents, and neutron's RPC server only for SR-IOV ports; its databases and
// ovn-northd take 20 MB.
//
// Storage: if the site runs Ceph, glance and cinder each have a pool and its key; cinder's also writes snapshots of
// VMs to glance's pool. Package vmimage imports images as raw. Volumes are clones of raw images or copies of other
// images, and belong to the site, not to the controller that created them. Without Ceph, images are files on the
// controller, and there are no volumes, because volumes must survive the loss of its disk.
//
// Several hosts ([api.Cloud]): the control plane runs once, and fails over as a service group with its databases on a
// volume (volume.go). The other controllers keep its stateless services loaded (standby.go). Its host evacuates the
// hypervisors that are fenced.
//
// Alarms ([Agent.Checks]) come from nova's tables, from the results of the steps, and from the message queue. A VM
// that its owner stopped, even from inside the guest, raises none.
//
// Rejected: Debian's init scripts and units (they guess arguments, start eight processes and write world-readable
// logs); rabbitmqctl and the openstack command for setup (they start Erlang or Python for each query; RabbitMQ reads
// its users from a file, and one HTTP client writes the catalog); LVM as cinder's backend (volumes on one host's disk,
// and root privileges for the service); a marker file for migrated schemas (it would be wrong after a restore of the
// database; a table in the database records unfinished ones); Galera and clustered OVN (three more quorums to form and
// repair).
package controlplane
