package spec

import (
	"fmt"
	"net/netip"
	"path"
	"strings"
)

// Ceph is the storage cluster of a site: its first controller runs the monitor and the manager, and every listed disk
// is an OSD of the host that has it. All hosts of a site have the same settings.
type Ceph struct {
	// in which clients reach Ceph; that of the host's first address when empty
	Network string `json:"network,omitempty"`
	Cluster string `json:"cluster,omitempty"` // in which OSDs talk to each other; the same when empty
	// of every object, each on another disk; 3 when zero. With 2, writes wait while one of the two disks is away
	Copies int        `json:"copies,omitempty"`
	Disks  []CephDisk `json:"disks,omitempty"`
	Pools  []string   `json:"pools,omitempty"` // of block devices (RBD); volumes when empty
	// a file system (CephFS), named cephfs; on a site with Kubernetes pods have shared volumes in it (storage class
	// ceph-files)
	Files bool `json:"files,omitempty"`
	// a gateway that speaks S3 over TLS, at port 7480 of the first controller
	Objects bool `json:"objects,omitempty"`
}

// CephDisk is a disk that Ceph may have, whole.
type CephDisk struct {
	Path string `json:"path"`           // of the device; one below /dev/disk/by-id stays the disk's own
	Host string `json:"host,omitempty"` // name of the host that has it; every one that is to run Ceph when empty
	// take it even if it holds something, which is lost; never an OSD of this site
	Wipe    bool `json:"wipe,omitempty"`
	Encrypt bool `json:"encrypt,omitempty"` // LUKS, from when it is made an OSD; the site keeps the key
	// it is dead or was taken out: once it does not answer, or another is in its place, its OSD leaves the cluster for
	// good
	Gone bool `json:"gone,omitempty"`
}

const (
	cephCopies    = 3
	cephCopiesMax = 10
	cephDisksMax  = 1000
)

// Defaults returns the settings with empty fields filled in.
func (c Ceph) Defaults() Ceph {
	if c.Copies == 0 {
		c.Copies = cephCopies
	}
	if len(c.Pools) == 0 {
		c.Pools = []string{"volumes"}
	}
	return c
}

// On returns the disks that a host has.
func (c Ceph) On(host string) (list []CephDisk) {
	for _, d := range c.Disks {
		if d.Host == "" || d.Host == host {
			list = append(list, d)
		}
	}
	return list
}

// Validate checks the settings by themselves.
func (c Ceph) Validate() error {
	c = c.Defaults()
	for _, network := range []string{c.Network, c.Cluster} {
		if prefix, err := netip.ParsePrefix(network); network != "" && (err != nil || prefix.Masked() != prefix) {
			return fmt.Errorf("cannot use network %q for Ceph: want one with prefix length, for example 10.77.0.0/24", network)
		}
	}
	if c.Copies < 1 || c.Copies > cephCopiesMax {
		return fmt.Errorf("cannot keep %d copies in Ceph: want 1 to %d", c.Copies, cephCopiesMax)
	}
	for i, pool := range c.Pools {
		if pool == "" || len(pool) > 63 || pool[0] == '-' || strings.ContainsFunc(pool, notInPool) {
			return fmt.Errorf("cannot make pool %q in Ceph: want a-z, 0-9, _ and -, at most 63", pool)
		}
		for _, other := range c.Pools[:i] {
			if other == pool {
				return fmt.Errorf("cannot make pool %q in Ceph: it is named twice", pool)
			}
		}
	}
	return c.validateDisks()
}

func (c Ceph) validateDisks() error {
	if len(c.Disks) > cephDisksMax {
		return fmt.Errorf("cannot use %d disks for Ceph: want at most %d", len(c.Disks), cephDisksMax)
	}
	for i, d := range c.Disks {
		if !strings.HasPrefix(d.Path, "/dev/") || path.Clean(d.Path) != d.Path ||
			strings.ContainsFunc(d.Path, notInPath) {
			return fmt.Errorf("cannot use disk %q for Ceph: want the path of a device, like /dev/disk/by-id/…", d.Path)
		}
		if CheckName(d.Host) != nil {
			return fmt.Errorf("cannot use disk %s of host %q for Ceph: not the name of a host", d.Path, d.Host)
		}
		if d.Gone && d.Wipe {
			return fmt.Errorf("cannot use disk %s for Ceph: it is said to be gone, and to be wiped", d.Path)
		}
		for _, other := range c.Disks[:i] {
			if other.Path == d.Path && (other.Host == d.Host || other.Host == "" || d.Host == "") {
				return fmt.Errorf("cannot use disk %s for Ceph: it is named twice", d.Path)
			}
		}
	}
	// One that is gone counts: its copies lack until it is replaced, as Ceph says.
	if n := len(c.Disks); n < c.Copies {
		return fmt.Errorf("cannot keep %d copies in Ceph on %d disks: name more disks, or say copies: %d",
			c.Copies, n, max(n, 1))
	}
	return nil
}

// notInPath reports what would have a meaning in a systemd unit, or in a file of settings.
func notInPath(r rune) bool {
	return r <= ' ' || r >= 0x7f || strings.ContainsRune("%$\\\"';#", r)
}

func notInPool(r rune) bool {
	return (r < 'a' || r > 'z') && (r < '0' || r > '9') && r != '_' && r != '-'
}
