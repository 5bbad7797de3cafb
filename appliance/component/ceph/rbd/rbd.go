// Package rbd takes and reads snapshots of images in Ceph, also of mounted ones, and writes images for restores.
//
// It uses librbd through Ceph's Python binding, in a child process. Go's binding needs cgo; the program rbd cannot read
// single chunks; and the kernel's client needs privileges that the control plane does not have.
//
// Ceph has no supported way to take a snapshot of an image that krbd has mapped with the option exclusive: rbd snap
// create fails with EROFS. Without that option the lock passes to any client that asks, so it no longer prevents a
// second writer. The snapshot is therefore added with the same calls of the OSD's class rbd that librbd makes for an
// image without a lock.
package rbd

import (
	"cmp"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"path"
	"syscall"

	"roost/appliance/component/ceph/script"
)

// SnapshotPrefix begins the names of the snapshots for backups. Cinder takes those for the snapshots of its own backup
// service, and so removes them when it deletes a volume (backup_snapshot_name_pattern in its Ceph backup driver).
const SnapshotPrefix = "backup.roost.snap." // frozen: such snapshots outlast a release

const (
	chunkSize  = 512 << 10 // unit of changes; the same as in the script
	diffWindow = 8 << 30   // bytes of an image for one request
)

//go:embed rbd.py
var source string

// Access is the address of a cluster, with a user.
type Access struct {
	Monitors string `json:"monitors"` // value for mon_host
	User     string `json:"user"`     // such as client.backup
	Key      string `json:"key"`

	Config, Keyring string // paths of files, in place of Monitors and Key
}

// Cluster is a connection to Ceph. Its methods name an image as POOL/NAME.
type Cluster struct{ process *script.Process }

type arguments = script.Arguments

// Connect connects to a cluster. The end of ctx ends the connection and its calls.
func Connect(ctx context.Context, to Access) (*Cluster, error) {
	process, err := script.Start(ctx, source, arguments{
		"monitors": to.Monitors, "user": to.User, "key": to.Key, "config": to.Config, "keyring": to.Keyring,
	})
	if err != nil {
		return nil, err
	}
	return &Cluster{process}, nil
}

// Close ends the connection.
func (c *Cluster) Close() error { return c.process.Close() }

func (c *Cluster) call(method string, args arguments, data []byte, result any) error {
	if err := c.process.Call(method, args, data, result); err != nil {
		return fmt.Errorf("cannot use Ceph: %s %v: %w", method, cmp.Or(args["image"], args["pool"]), err)
	}
	return nil
}

// CreateSnapshot takes a snapshot of an image, as after a power cut. The image may be mapped with krbd's exclusive.
func (c *Cluster) CreateSnapshot(image, name string) error {
	_, err := c.TakeSnapshot(image, name)
	return err
}

// TakeSnapshot is like [Cluster.CreateSnapshot], and reports whether the snapshot can no longer change. The kernel
// acknowledges a new snapshot without waiting for its writes in flight, and those then become part of it.
func (c *Cluster) TakeSnapshot(image, name string) (settled bool, err error) {
	err = c.call("snapshot", arguments{"image": image, "snapshot": name}, nil, &settled)
	return settled, err
}

// RemoveSnapshot removes a snapshot.
func (c *Cluster) RemoveSnapshot(image, name string) error {
	return c.call("remove_snapshot", arguments{"image": image, "snapshot": name}, nil, nil)
}

// Sweep removes the snapshots with [SnapshotPrefix] from a pool, except the versions in keep. If that is nil, it keeps
// the oldest of each image. It keeps none in a nearly full pool, and none that would block the deletion of its image
// by OpenStack. It also removes the images of interrupted restores, and those that were replaced a week ago.
func (c *Cluster) Sweep(pool string, keep []string) error {
	return c.call("sweep", arguments{"pool": pool, "prefix": SnapshotPrefix, "keep": keep}, nil, nil)
}

// Snapshot is a snapshot of an image.
type Snapshot struct {
	Size    int64  // bytes
	Version string // names the cluster, the image and the snapshot by their IDs
	Parent  string // ID of the image of which it is a clone

	cluster     *Cluster
	image, name string
}

// Snapshot returns an existing snapshot.
func (c *Cluster) Snapshot(image, name string) (*Snapshot, error) {
	s := &Snapshot{cluster: c, image: image, name: name}
	return s, c.call("stat", arguments{"image": image, "snapshot": name}, nil, s)
}

// ReadAt reads a range that is within the snapshot. Only [Snapshot.Confirm] shows that the data is right.
func (s *Snapshot) ReadAt(p []byte, offset int64) (int, error) {
	args := arguments{"image": s.image, "snapshot": s.name, "offset": offset, "length": len(p)}
	if err := s.cluster.call("read", args, nil, p); err != nil {
		return 0, err
	}
	return len(p), nil
}

// Confirm returns an error if the snapshot was removed or flattened. Reads may then have returned zeros.
func (s *Snapshot) Confirm() error {
	now, err := s.cluster.Snapshot(s.image, s.name)
	if err == nil && *now != *s {
		err = fmt.Errorf("%s was replaced or flattened while it was read", s.image)
	}
	return err
}

// Changes reports the ranges that differ from an earlier version, or that have data if since is empty. The image may
// not have that version any more.
func (s *Snapshot) Changes(since string, report func(offset, length int64)) (known bool, err error) {
	for offset := int64(0); offset < s.Size; offset += diffWindow {
		var chunks []int64
		err := s.cluster.call("diff", arguments{
			"image": s.image, "snapshot": s.name, "since": since,
			"offset": offset, "length": min(diffWindow, s.Size-offset),
		}, nil, &chunks)
		if err != nil || chunks == nil {
			return false, err
		}
		for _, index := range chunks {
			report(index*chunkSize, chunkSize)
		}
	}
	return true, nil
}

// Version returns the snapshot that has a version, or nil if Ceph no longer has it.
func (c *Cluster) Version(image, version string) (*Snapshot, error) {
	s, err := c.Snapshot(image, path.Base(version))
	if errors.Is(err, syscall.ENOENT) || err == nil && s.Version != version {
		return nil, nil
	}
	return s, err
}
