package volume

import (
	"cmp"
	"context"
	"strconv"
	"syscall"
	"time"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"roost/appliance/component/ceph/rbd"
)

// No volume ID has a "+". frozen: Ceph stores these names
const (
	snapshotSuffix = "+snapshot" // suffix of the image of a snapshot
	partialSuffix  = "+partial"  // suffix of a clone, until it is complete

	clonePrefix  = "roost.clone." // prefix of the snapshots in Ceph from which the driver clones
	baseSnapshot = clonePrefix + "base"
)

// This image metadata describes a clone. A clone starts with the metadata of its parent.
const (
	metaSource = "roost.source" // ID of its snapshot or volume
	metaDepth  = "roost.depth"  // number of its ancestors
	metaClone  = "roost.clone"  // cloneNew until its file system is prepared
	cloneNew   = "new"
	cloneReady = "ready"
)

// The kernel maps no image with more than 16 ancestors or 510 snapshots. Each child keeps a snapshot of its parent.
const (
	maxDepth     = 8
	maxSnapshots = 400
)

// Library has the operations that the program rbd does not have. [rbd.Cluster] implements it.
type Library interface {
	CreateSnapshot(image, name string) error
	Purge(pool string) error
	Close() error
}

func (c *Cluster) withLibrary(ctx context.Context, f func(Library) error) error {
	if c.Library != nil {
		return f(c.Library)
	}
	access := rbd.Access{Config: c.Config, Keyring: c.Keyring, User: "client." + cmp.Or(c.User, "admin")}
	library, err := rbd.Connect(ctx, access)
	if err != nil {
		return err
	}
	defer library.Close() // Python can crash while it exits, after the work is done
	return f(library)
}

// uninterrupted returns a context for work that can take longer than a call may, and would start again from the
// beginning. Meanwhile the sidecar's further calls are aborted.
func uninterrupted(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.WithoutCancel(ctx), 24*time.Hour)
}

// cloneRBD creates an RBD volume from a source, or finds the existing one. It returns its size.
func (d *Driver) cloneRBD(ctx context.Context, from source, to image, r *csi.CreateVolumeRequest) (int64, error) {
	ctx, cancel := uninterrupted(ctx)
	defer cancel()
	c := d.Cluster
	partial := image{to.pool, to.name + partialSuffix}
	if size, err := c.size(ctx, to); !failed(err, syscall.ENOENT) {
		origin := ""
		if err == nil {
			origin, err = c.meta(ctx, to, metaSource)
		}
		if err == nil && origin != from.String() {
			err = status.Errorf(codes.AlreadyExists, "volume %s exists with another source", to)
		}
		return size, err
	}
	if err := ignoreMissing(c.remove(ctx, partial)); err != nil {
		return 0, err
	}
	if err := d.checkSource(ctx, from, r.GetCapacityRange()); err != nil {
		return 0, err
	}
	size, err := c.buildClone(ctx, from, partial, r)
	if err == nil {
		_, err = c.run(ctx, "rename", partial.String(), to.String())
	} else {
		_ = c.remove(ctx, partial) // the next call does so too
	}
	return size, err
}

// buildClone creates the image of a new volume, and returns its size.
func (c *Cluster) buildClone(ctx context.Context, from source, to image, r *csi.CreateVolumeRequest) (int64, error) {
	var meta map[string]string
	var err error
	if from.isVolume() {
		meta, err = c.cloneVolume(ctx, from.volume, to)
	} else {
		meta, err = c.cloneSnapshot(ctx, from.image(), baseSnapshot, to)
	}
	if err != nil {
		return 0, err
	}
	for _, capability := range r.GetVolumeCapabilities() {
		have := meta[metaFileSystem]
		want := cmp.Or(capability.GetMount().GetFsType(), defaultFileSystem)
		if capability.GetMount() != nil && have != "" && have != metaFormatting && have != want {
			return 0, status.Errorf(codes.InvalidArgument, "%s has %s, not %s; use the storage class of the source",
				from, have, want)
		}
	}
	changes := [][2]string{{metaSource, from.String()}, {metaClone, cloneNew}}
	if depthOf(meta) >= maxDepth { // its snapshots are one level deeper, and are never flattened
		_, err = c.run(ctx, "flatten", to.String(), "--no-progress")
		changes = append(changes, [2]string{metaDepth, "0"})
	}
	for _, change := range changes {
		if err == nil {
			_, err = c.run(ctx, "image-meta", "set", to.String(), change[0], change[1])
		}
	}
	if err != nil {
		return 0, err
	}
	return c.growClone(ctx, to, r.GetCapacityRange())
}

func depthOf(meta map[string]string) int {
	depth, _ := strconv.Atoi(meta[metaDepth]) // an image that is no clone has none
	return max(depth, 0)
}

// cloneSnapshot clones a snapshot in Ceph, and returns the clone's metadata. Format 2 needs no lock of the parent, and
// lets that remove the snapshot, which Ceph then keeps until its last clone is gone.
func (c *Cluster) cloneSnapshot(ctx context.Context, from image, name string, to image) (map[string]string, error) {
	_, err := c.run(ctx, "clone", from.String()+"@"+name, to.String(), "--rbd_default_clone_format=2",
		"--image-feature", imageFeatures)
	if err != nil {
		return nil, err
	}
	meta, err := c.allMeta(ctx, to)
	if err != nil {
		return nil, err
	}
	meta[metaDepth] = strconv.Itoa(depthOf(meta) + 1)
	_, err = c.run(ctx, "image-meta", "set", to.String(), metaDepth, meta[metaDepth])
	return meta, err
}

// cloneVolume clones the current content of a volume, and returns the clone's metadata. The kernel of any host may
// have the volume's lock, so nothing here may need that (librbd's Operations.cc).
func (c *Cluster) cloneVolume(ctx context.Context, from, to image) (map[string]string, error) {
	name := clonePrefix + to.name
	removeSnapshot := func() error {
		_, err := c.run(ctx, "snap", "rm", from.String()+"@"+name, "--no-progress")
		return ignoreMissing(err)
	}
	if err := removeSnapshot(); err != nil { // an interrupted call may have left one that no writer has seen
		return nil, err
	}
	info, err := c.info(ctx, from)
	if err == nil && info.Snapshots >= maxSnapshots {
		err = status.Errorf(codes.ResourceExhausted,
			"volume %s has %d snapshots and clones, which is the limit; delete some", from, info.Snapshots)
	}
	if err != nil {
		return nil, err
	}
	before, err := c.allMeta(ctx, from)
	if err == nil {
		err = c.withLibrary(ctx, func(l Library) error { return l.CreateSnapshot(from.String(), name) })
	}
	if err != nil {
		return nil, err
	}
	meta, err := c.cloneSnapshot(ctx, from, name, to)
	if err := cmp.Or(err, removeSnapshot()); err != nil {
		return nil, err
	}
	// A snapshot has no metadata, so the clone has got that of a later time.
	if meta[metaFileSystem] != before[metaFileSystem] || meta[metaFormatted] != before[metaFormatted] {
		return nil, status.Errorf(codes.Aborted, "volume %s was being formatted; try again", from)
	}
	return meta, nil
}

// purge frees the space of the deleted images in the pool of a volume whose last clone is gone.
func (d *Driver) purge(ctx context.Context, volume image) {
	if volume.shared() {
		return // the Ceph manager does
	}
	ctx, cancel := uninterrupted(ctx)
	defer cancel()
	if err := d.Cluster.withLibrary(ctx, func(l Library) error { return l.Purge(volume.pool) }); err != nil {
		d.Log.Warn("cannot free the space of deleted volumes; the next deletion tries again", "error", err)
	}
}
