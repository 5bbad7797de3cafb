// Package ceph runs Ceph on the hosts of a site ([Agent]) and issues its keys ([Authority]).
//
// The placement names the hosts of monitors and managers. Every host runs one OSD for each of its configured disks. All
// are upstream daemons that run as systemd services. At each boot [Agent] writes their units, /etc/ceph/ceph.conf and
// the keyrings to volatile directories.
//
// Only the placement's founder creates the cluster, and not if one of its disks has an OSD of it. Every other monitor
// starts from the map of a quorum, so it can only join (quorum.go). A monitor runs as long as it is in the cluster's
// map, regardless of the placement, and its database is then renamed. When no quorum can form, an operator starts a
// rebuild (rebuild.go). A host's steps concern only its own daemons, so it does not fail for the loss of another.
//
// If configured, each manager's host also runs a metadata server for CephFS, and an object gateway (RGW, S3) at its
// own address with a certificate from the site's CA. Operators get the keys of the gateway's first user;
// radosgw-admin creates further users. The pools of both start with few placement groups, because with Ceph's default
// a site with one disk per replica would exceed the limit per OSD. Services that are no longer configured are stopped;
// their data is kept. On a site with Kubernetes, pod volumes are in one CephFS subvolume group, and their user cannot
// access other files.
//
// All Ceph keys are derived by name from one site secret (see keyOf). The store therefore holds 32 bytes, and a
// release that adds a Ceph user needs no new secret. The monitor is created with most users; those of services are
// imported when the services start. A host gets only the keys that it needs, over its authenticated connection.
// Programs receive them as systemd credentials or on standard input. A rotation adds a secret (generations.go).
//
// Disks are identified by their on-disk label, never by path: the BlueStore label, or the LUKS header of an encrypted
// disk, identifies the cluster and the OSD. A reinstalled host therefore adopts the OSDs that it finds. Creating an
// OSD is resumable: the daemon records it in osds.json and marks the disk before it writes anything else. A disk with
// other data, or with an OSD of another cluster, is left untouched unless its entry sets wipe. An OSD is purged only
// if its disk is marked as gone, is retired (retire.go), or belongs to a forgotten host (departures.go). [Agent.Run]
// does such long and cluster-wide work, and chooses the CRUSH rule (replication.go).
//
// A broken OSD blocks no other daemon (data.go). It is restarted after growing delays (backoff.go), stays in while its
// data would overfill the others (recovery.go), and is recreated at an operator's request (repair.go). Pools can be
// bound to a device class (class.go). One of two servers can continue alone (survivor.go).
//
// All connections are encrypted, and daemons refuse others once no client needs them (encryption.go).
//
// Changing the replica count, pools, disks or monitors restarts nothing. Changing addresses restarts the daemons; the
// OSDs of a host restart one at a time, and not while an OSD is being created. [Restarts] predicts this.
//
// A release with a later major version than the placement's starts no daemon. Once an operator has confirmed it, all
// hosts start their daemons in the stages that the site orders (upgrade.go).
//
// OSD keys are derived from a key that all OSD hosts share, so an OSD can move to another host with its disk. Disk
// encryption keys are derived per host name, so only that host can open an encrypted disk.
//
// Each client component has its own pool and user (poolsOf, capsOf): pod volumes, Cinder volumes and Glance images.
// RADOS namespaces in one pool would need fewer placement groups, but OpenStack's drivers do not support them. Users
// are imported before their pool is created, because the monitor may predate them.
//
// [Agent.Checks] maps Ceph's health checks to alarms by their impact (kindOf). Checks that only reflect the size of a
// small site raise none. Alarms add no load, because they use the status that the steps query.
//
// Disks have the layout of ceph-volume raw, which can list them. They are created with ceph-osd directly and in
// parallel, because ceph-volume handles one at a time and runs several programs for each. Steps that need the ceph
// user or disk access are systemd units, so the daemon needs no further privileges.
//
// Rejected: cephadm and its containers (a second way to deliver software), a Go binding of librados (cgo), Ceph's wire
// protocol in Go (large, and the ceph program is in the image anyway), sending a rebuilt database between hosts
// (the monitor starts where the newest map is, and Ceph moves it),
// the dashboard (its module cannot be loaded on Debian 13), our own proxy in front of the gateway (which supports TLS
// itself), the gateway's admin API (client.admin can do the same).
package ceph

// name is the name of the component.
const name = "ceph"
