package volume

import (
	"context"
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
)

// librbd changes an image only while it has the exclusive lock, or through the client that has it. The kernel neither
// executes such requests nor releases the lock of an exclusive mapping. The host that has the lock therefore writes the
// two values that change while a volume is in use directly to the image's header object, as class rbd does in the OSD.

// setHeader sets a key of an image's header. This host must have the image's lock.
func (c *Cluster) setHeader(ctx context.Context, i image, info imageInfo, key string, value []byte) error {
	_, err := c.call(ctx, "rados", value, "setomapval", "rbd_header."+info.ID, key, "--pool", i.pool)
	return err
}

// setMeta sets a metadata value of an image.
func (c *Cluster) setMeta(ctx context.Context, i image, info imageInfo, key, value string) error {
	return c.setHeader(ctx, i, info, "metadata_"+key, []byte(value))
}

// dropObjectMap removes the object map of an image that an earlier release created. The map could not grow while the
// kernel has the lock, and only speeds up rbd du and rbd rm.
func (c *Cluster) dropObjectMap(ctx context.Context, i image) error {
	info, err := c.info(ctx, i)
	if err == nil && info.hasObjectMap() {
		_, err = c.run(ctx, "feature", "disable", i.String(), "object-map")
	}
	return err
}

// growAttached grows an attached image and its device to at least size bytes.
func (c *Cluster) growAttached(ctx context.Context, m mapped, size int64) error {
	if err := await(ctx, func() error { return readUncached(m.device) }); err != nil {
		return fmt.Errorf("cannot resize volume %s: %w", m.image, err) // this host may have lost the lock
	}
	info, err := c.info(ctx, m.image)
	if err != nil {
		return err
	}
	if info.Size < size {
		err = c.grow(ctx, m.image, size)
	}
	if failed(err, syscall.EROFS) && c.FUSE == nil && !info.hasObjectMap() {
		// Without an object map, growth changes nothing but this value.
		err = c.setHeader(ctx, m.image, info, "size", binary.LittleEndian.AppendUint64(nil, uint64(size)))
	}
	if err != nil {
		return err
	}
	if number, ok := strings.CutPrefix(m.device, "/dev/rbd"); ok {
		err = os.WriteFile(filepath.Join("/sys/bus/rbd/devices", number, "refresh"), []byte("1"), 0)
	} else {
		err = refreshLoop(m.device)
	}
	if err != nil {
		return fmt.Errorf("cannot resize %s: %w", m.device, err)
	}
	return nil
}
