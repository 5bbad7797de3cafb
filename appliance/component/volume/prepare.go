package volume

import (
	"cmp"
	"context"
	"errors"
	"os"
)

// A new clone has the file system of its source: of that size, and usually with a journal that no read-only mount can
// replay. So the first host that mounts it, even only to read, attaches it exclusively beforehand.

// prepareClone prepares a volume if it is a new clone. It returns the volume's device, unless it has detached that.
func (d *Driver) prepareClone(ctx context.Context, volume mapped, point, kind string) (device string, err error) {
	i := volume.image
	if staged, err := mountedAt(point); staged != nil || err != nil {
		return volume.device, err
	}
	if state, err := d.Cluster.meta(ctx, i, metaClone); state != cloneNew {
		return volume.device, err
	}
	scratch := d.Health.Path("clone-" + i.name)
	if err := cmp.Or(removeMountPoint(scratch), d.detach(ctx, i)); err != nil { // an interrupted call leaves both
		return "", err
	}
	volume.device, err = d.attach(ctx, i, accessExclusive)
	if err != nil {
		return "", err
	}
	state, err := d.Cluster.meta(ctx, i, metaClone)
	if state == cloneNew { // otherwise another host was faster, and may be reading it
		err = d.reportDamage(volume, d.Cluster.prepareFileSystem(ctx, volume, cmp.Or(kind, defaultFileSystem), scratch))
	}
	return "", cmp.Or(err, d.Cluster.detach(context.WithoutCancel(ctx), volume, false))
}

// prepareFileSystem replays the journal of a file system, grows it, and records that. XFS needs a mount for both.
func (c *Cluster) prepareFileSystem(ctx context.Context, volume mapped, kind, scratch string) error {
	if err := c.ensureFileSystem(ctx, volume.image, volume.device, kind); err != nil { // the source may be unused
		return err
	}
	err := fsck(volume.device, kind)
	if err == nil && kind == "xfs" {
		err = cmp.Or(os.MkdirAll(scratch, 0o700), mountDevice(volume.device, kind, scratch, false, nil))
		if err == nil {
			err = growFileSystem(volume.device, kind, scratch)
		}
		err = errors.Join(err, removeMountPoint(scratch))
	} else if err == nil {
		err = call("resize2fs", "-f", volume.device) // without -f it demands a full check
	}
	if err != nil {
		return err
	}
	info, err := c.info(ctx, volume.image)
	if err != nil {
		return err
	}
	return c.setMeta(ctx, volume.image, info, metaClone, cloneReady)
}
