package volume

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"strings"
)

// encrypted is the option with which the kernel's clients encrypt their connections. With it, rbd and mount.ceph pass
// the monitors' addresses of msgr2 to the kernel.
const encrypted = "ms_mode=secure"

// mapped is an image that is attached to this host.
type mapped struct {
	image
	device string
}

// devices lists the images that are attached to this host. It does not contact Ceph.
func (c *Cluster) devices(ctx context.Context) ([]mapped, error) {
	if c.FUSE != nil {
		return c.FUSE.devices()
	}
	out, err := c.run(ctx, "device", "list", "--format", "json")
	if err != nil {
		return nil, err
	}
	return parseDevices(out)
}

// parseDevices reads the output of rbd device list. It skips snapshots, which this driver does not attach.
func parseDevices(out []byte) (list []mapped, err error) {
	var all []struct{ Pool, Namespace, Name, Snap, Device string }
	if len(bytes.TrimSpace(out)) > 0 {
		err = json.Unmarshal(out, &all)
	}
	if err != nil {
		return nil, fmt.Errorf("cannot read the list of block devices: rbd printed %.200q", out)
	}
	for _, d := range all {
		if d.Namespace == "" && (d.Snap == "-" || d.Snap == "") && strings.HasPrefix(d.Device, "/dev/") {
			list = append(list, mapped{image{d.Pool, d.Name}, d.Device})
		}
	}
	return list, nil
}

// device returns the block device of an image; empty if it is not attached.
func (c *Cluster) device(ctx context.Context, i image) (string, error) {
	list, err := c.devices(ctx)
	for _, m := range list {
		if m.image == i {
			return m.device, nil
		}
	}
	return "", err
}

// attach maps an image to a new block device of this host. An exclusive mapping acquires the image's lock now, and does
// not release it on request. It fails with EROFS if another such mapping has the lock.
func (c *Cluster) attach(ctx context.Context, i image, mode access) (string, error) {
	if c.FUSE != nil {
		return c.FUSE.attach(ctx, i, mode)
	}
	// With noshare each volume has its own client, so a blocklisted one affects no other volume and no later mapping.
	args := []string{"device", "map", i.String(), "--options", "noshare," + encrypted}
	switch mode {
	case accessExclusive:
		args[len(args)-1] += fmt.Sprintf(",exclusive,lock_timeout=%.0f", lockTimeout.Seconds())
	case accessReadOnly:
		args = append(args, "--read-only")
	}
	out, err := c.run(ctx, args...)
	if err != nil {
		return "", err
	}
	device := strings.TrimSpace(string(out))
	if !strings.HasPrefix(device, "/dev/") {
		return "", fmt.Errorf("cannot attach %s: rbd printed %.200q instead of a device", i, device)
	}
	return device, nil
}

// detach unmaps a block device. Without force it fails with EBUSY while the device is in use.
func (c *Cluster) detach(ctx context.Context, m mapped, force bool) error {
	if c.FUSE != nil {
		return c.FUSE.detach(ctx, m, force)
	}
	args := []string{"device", "unmap", m.device}
	if force {
		args = append(args, "--options", "force")
	}
	_, err := c.run(ctx, args...)
	return err
}
