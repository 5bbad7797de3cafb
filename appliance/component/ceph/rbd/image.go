package rbd

import (
	"errors"
	"syscall"
)

// stagingSuffix ends the name of an image until its restore is complete.
const stagingSuffix = ".roost-restore" // the same as in the script

// Settings are the properties of an image that a restore keeps. frozen: backups contain them
type Settings struct {
	Features uint64            `json:"features"` // bits of librbd; 0: the pool's default
	Metadata map[string]string `json:"metadata,omitempty"`

	Order       int   `json:"order,omitempty"`      // an object has 2^Order bytes; 0: the pool's default, as below
	StripeUnit  int64 `json:"stripeUnit,omitempty"` // bytes
	StripeCount int   `json:"stripeCount,omitempty"`

	// Identity distinguishes the images that have had one name. It is the ID, unless a restore has set another.
	Identity string `json:"identity,omitempty"`
}

// Image describes an image.
type Image struct {
	Settings
	Size      int64    // bytes
	Users     []string // addresses of the clients that have it open
	Snapshots []string // names of those without [SnapshotPrefix]
}

// List returns the names of the images of a pool, and of its namespaces. A pool that does not exist has none.
func (c *Cluster) List(pool string) (images, namespaces []string, err error) {
	err = c.call("list", arguments{"pool": pool}, nil, &[]any{&images, &namespaces})
	if errors.Is(err, syscall.ENOENT) {
		return nil, nil, nil
	}
	return images, namespaces, err
}

// Describe returns an image, or nil if its pool does not have it.
func (c *Cluster) Describe(image string) (out *Image, err error) {
	err = c.call("describe", arguments{"image": image, "prefix": SnapshotPrefix}, nil, &out)
	return out, err
}

// Remove removes an image that has no snapshots, if it exists.
func (c *Cluster) Remove(image string) error {
	return c.call("remove", arguments{"image": image}, nil, nil)
}

// DeletedSuffix ends the name of an image that is kept only for its clones.
const DeletedSuffix = "+deleted" // frozen; as in the script

// Purge moves the images with [DeletedSuffix] to the trash of their pool, and removes those that have no clones.
func (c *Cluster) Purge(pool string) error { return c.call("purge", arguments{"pool": pool}, nil, nil) }

// Stage creates an empty image under a temporary name, for [Cluster.Commit], and returns that name.
func (c *Cluster) Stage(image string, size int64, with Settings) (string, error) {
	args := arguments{
		"image": image + stagingSuffix, "size": size, "features": with.Features, "metadata": with.Metadata,
		"order": with.Order, "stripe_unit": with.StripeUnit, "stripe_count": with.StripeCount,
		"identity": with.Identity,
	}
	return image + stagingSuffix, c.call("create", args, nil, nil)
}

// Commit gives staged images their names. Each key is a name, and its value a protected snapshot to create, or empty.
// Images that have the names move to the pool's trash. They must have no users, and no snapshots but those of backups.
// At no time does one name have its old image and another its new one.
func (c *Cluster) Commit(images map[string]string) error {
	return c.call("commit", arguments{"images": images, "prefix": SnapshotPrefix}, nil, nil)
}

// Writer writes to an image.
type Writer struct {
	Cluster *Cluster
	Image   string
}

// WriteAt starts to write a range that is within the image, and fails before the pool is full. Only [Writer.Close]
// shows that all writes have succeeded.
func (w Writer) WriteAt(p []byte, offset int64) (int, error) {
	if err := w.Cluster.call("write", arguments{"image": w.Image, "offset": offset}, p, nil); err != nil {
		return 0, err
	}
	return len(p), nil
}

// Close makes the writes durable, and releases the image.
func (w Writer) Close() error { return w.Cluster.call("flush", arguments{"image": w.Image}, nil, nil) }
