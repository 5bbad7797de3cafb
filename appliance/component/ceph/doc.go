// Package ceph runs Ceph on the hosts of a site ([Host]) and issues its keys ([Authority]).
//
// The first controller runs the monitor and the manager. Every host runs one OSD for each disk that is configured for
// it. All are the stock programs, as systemd services. At each boot [Host] writes their units, /etc/ceph/ceph.conf and
// the keys to volatile directories.
//
// If configured, the first controller also runs a metadata server with a file system (CephFS), and an object gateway
// (S3) at the site's address, with a certificate of the site's authority. Operators get the keys of the gateway's
// first user; further users are created with radosgw-admin. The pools of both start with few placement groups, because
// with Ceph's default number one disk per copy could not hold them all. Services that are no longer configured are
// stopped; their data is kept. On a site with Kubernetes, pods have volumes in one directory of the file system, and
// their user has no access to other files.
//
// All keys of Ceph are derived by name from one secret of the site (see keyOf). The store thus keeps 32 bytes, and a
// release with another Ceph user needs no new secret. The monitor is created with most users; those of services are
// imported when the services start. A host gets only the keys that it needs, over its authenticated connection.
// Programs receive them as systemd credentials or on standard input.
//
// Disks are identified by their on-disk label, never by path: the BlueStore label, or the LUKS header of an encrypted
// disk, names cluster and OSD. A reinstalled host therefore adopts the OSDs that it finds. Creating an OSD is
// resumable: the daemon records it in osds.json and marks the disk before it writes anything else. A disk with other
// data, or with an OSD of another cluster, is left untouched unless its entry sets wipe. An OSD is removed only if its
// disk is marked as gone and is disconnected, or was replaced.
//
// A change of the number of copies, of pools or of disks restarts nothing. A change of addresses restarts the daemons,
// the OSDs of a host one at a time and not while an OSD is being created. [Restarts] predicts it.
//
// Keys of OSDs are derived from one that all hosts with disks share, so an OSD can move to another host with its disk.
// Keys of encrypted disks are derived per host name, and such a disk can be opened on that host only.
//
// Each use of Ceph by another component has its own pool and user (poolsOf, rights): volumes of pods, volumes of
// OpenStack, its images. Namespaces in one pool would need fewer placement groups, but the drivers of OpenStack do not
// support them. Users are imported before their pool is created, because the monitor may be older than they are.
//
// Alarms ([Host.Checks]) are the health checks of the cluster by what they mean for people (kindOf). Those that only
// say how a small site was built are none. They cost nothing: the steps ask for the same answer.
//
// Disks have the layout of ceph-volume raw, which lists them. They are created with ceph-osd directly and in parallel,
// because ceph-volume handles one at a time and runs several programs for each. Steps that need Ceph's user or access
// to disks are systemd units, so the daemon needs no further rights.
//
// Rejected: cephadm and its containers (a second way to deliver software), a Go binding of librados (cgo), Ceph's wire
// protocol in Go (large, and the ceph program is in the image anyway), admin sockets (they belong to Ceph's user), the
// dashboard (its module cannot be loaded on Debian 13), a proxy of ours before the gateway (which supports TLS
// itself), the gateway's admin API (client.admin can do the same).
package ceph

import (
	"fmt"
	"net/netip"
	"net/url"
)

// name is the name of the component.
const name = "ceph"

// monitor returns the address of a monitor as settings have it, for both versions of the protocol.
func monitor(address netip.Addr) string {
	host := address.String()
	if address.Is6() {
		host = "[" + host + "]"
	}
	return fmt.Sprintf("[v2:%s:3300/0,v1:%s:6789/0]", host, host)
}

// monitorOf returns the address of the site's monitor, which runs on the first controller.
func monitorOf(controllers []string) (netip.Addr, error) {
	if len(controllers) == 0 {
		return netip.Addr{}, fmt.Errorf("cannot reach Ceph: the site has no controller")
	}
	u, err := url.Parse(controllers[0])
	if err != nil {
		return netip.Addr{}, fmt.Errorf("cannot reach Ceph: %w", err)
	}
	address, err := netip.ParseAddr(u.Hostname())
	if err != nil {
		return netip.Addr{}, fmt.Errorf("cannot reach Ceph: the URL of controller %q has no IP address", controllers[0])
	}
	return address, nil
}
