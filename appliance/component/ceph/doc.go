// Package ceph runs Ceph on the hosts of a site ([Agent]) and issues its keys ([Authority]).
//
// The placement names the hosts of monitors and managers. Every host runs one OSD for each of its configured disks. All
// are upstream daemons that run as systemd services. At each boot [Agent] writes their units, /etc/ceph/ceph.conf and
// the keyrings to volatile directories. A host's steps concern only its own daemons, so it does not fail for the loss
// of another. A broken OSD blocks no other daemon (steps.go).
//
// For each plan, the agent connects these packages (reconciler.go):
//
//   - plan and pool: what the configuration and the placement ask for
//   - cephx and keystore: the users, and the keys that this host has
//   - client and units: Ceph's commands, and systemd
//   - monitor, osd and disk: the daemons that have data
//   - coordinator: the work that one host does for the entire cluster
//   - replication, health and restart: decisions on replicas, alarms and restarts
//
// Beside the steps it has three loops: one moves data (loop.go), one repairs this host's daemons (upkeep.go), and one
// observes its monitor.
//
// If configured, each manager's host also runs a metadata server for CephFS, and an object gateway (RGW, S3) at its
// own address with a certificate from the site's CA. Operators get the keys of the gateway's first user;
// radosgw-admin creates further users. Services that are no longer configured are stopped; their data is kept. On a
// site with Kubernetes, pod volumes are in one CephFS subvolume group, and their user cannot access other files.
//
// The monitor is created with most users. Those of services are imported when the services start, and those of pools
// before their pool is created, because the monitor may predate them. A host gets only the keys that it needs, over
// its authenticated connection. Programs receive them as systemd credentials or on standard input.
//
// Changing the replica count, pools, disks or monitors restarts nothing. Changing addresses restarts the daemons.
// [Restarts] predicts this.
//
// A release with a later major version than the placement's starts no daemon. Once an operator has confirmed it, all
// hosts start their daemons in the stages that the site orders (upgrade.go).
//
// Rejected: cephadm and its containers (a second way to deliver software), the dashboard (its module cannot be loaded
// on Debian 13), our own proxy in front of the gateway (which supports TLS itself), the gateway's admin API
// (client.admin can do the same).
package ceph

// name is the name of the component.
const name = "ceph"
