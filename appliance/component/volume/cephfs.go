package volume

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"roost/images/subprocess"
)

// Volumes in the CephFS data pool are subvolumes: directories with a quota. Pods on any host may write to one at the
// same time.
const (
	sharedPool  = "cephfs.data"
	sharedFS    = "cephfs"
	sharedGroup = "kubernetes" // subvolume group; the driver's user can access no other
	sharedRoot  = "/volumes/" + sharedGroup + "/"
)

// shared reports whether a volume is a CephFS subvolume, not a block device.
func (i image) shared() bool { return i.pool == sharedPool }

// isOfSubvolume reports whether m is a mount of the subvolume.
func (m *mount) isOfSubvolume(i image) bool { return strings.Contains(m.source, sharedRoot+i.name+"/") }

// sharedAccess returns the access mode for a capability, or an error if subvolumes do not support it.
func sharedAccess(c *csi.VolumeCapability) (access, error) {
	if c.GetMount() == nil {
		return 0, status.Error(codes.InvalidArgument, "a shared volume cannot be used as a block device")
	}
	switch c.GetAccessMode().GetMode() {
	case csi.VolumeCapability_AccessMode_UNKNOWN:
		return 0, status.Error(codes.InvalidArgument, "the request has no access mode")
	case csi.VolumeCapability_AccessMode_SINGLE_NODE_READER_ONLY,
		csi.VolumeCapability_AccessMode_MULTI_NODE_READER_ONLY:
		return accessReadOnly, nil
	}
	return accessShared, nil
}

// subvolume describes a CephFS subvolume.
type subvolume struct {
	size int64 // quota in bytes; 0: none
	path string
}

// subvolume calls ceph fs subvolume for a volume.
func (c *Cluster) subvolume(ctx context.Context, verb string, i image, args ...string) ([]byte, error) {
	command := append([]string{"fs", "subvolume", verb, sharedFS, i.name}, args...)
	return c.call(ctx, "ceph", nil, append(command, "--group_name", sharedGroup)...)
}

// subvolumeInfo describes a subvolume. It fails with ENOENT if the subvolume does not exist.
func (c *Cluster) subvolumeInfo(ctx context.Context, i image) (subvolume, error) {
	out, err := c.subvolume(ctx, "info", i, "--format", "json")
	if err != nil {
		return subvolume{}, err
	}
	if bytes.Contains(out, []byte(`"snapshot-retained"`)) { // its state
		return subvolume{}, &failure{program: "ceph", verb: "find " + i.String(), errno: syscall.ENOENT,
			stderr: "only its snapshots remain"}
	}
	return parseSubvolume(out)
}

// parseSubvolume parses the JSON output of ceph fs subvolume info. Without a quota, bytes_quota is "infinite".
func parseSubvolume(out []byte) (subvolume, error) {
	var info struct {
		Quota json.RawMessage `json:"bytes_quota"`
		Path  string          `json:"path"`
	}
	if err := json.Unmarshal(out, &info); err != nil || !strings.HasPrefix(info.Path, sharedRoot) {
		return subvolume{}, fmt.Errorf("cannot read the path of a shared volume: ceph printed %.200q", out)
	}
	size, err := strconv.ParseInt(string(info.Quota), 10, 64)
	if err != nil || size < 0 {
		size = 0
	}
	return subvolume{size: size, path: info.Path}, nil
}

// createShared creates a subvolume that every user in a pod may write to. It fails with EEXIST if the subvolume
// exists, because creating it again would change its size.
func (c *Cluster) createShared(ctx context.Context, i image, size int64) error {
	_, err := c.subvolumeInfo(ctx, i)
	if err == nil {
		return &failure{program: "ceph", verb: "create " + i.String(), errno: syscall.EEXIST, stderr: "it exists"}
	}
	if failed(err, syscall.ENOENT) {
		quota := strconv.FormatInt(size, 10)
		_, err = c.subvolume(ctx, "create", i, "--size", quota, "--mode", "777", "--namespace-isolated")
	}
	return err
}

// mountShared mounts a subvolume.
func (c *Cluster) mountShared(ctx context.Context, i image, point string, options []string) error {
	v, err := c.subvolumeInfo(ctx, i)
	if err != nil {
		return err
	}
	cmd := c.mountCeph(ctx, v.path, point, options)
	if c.FUSE != nil {
		cmd, err = c.cephFUSE(ctx, i, v.path, point, options)
		if err != nil {
			return err
		}
	}
	if err := subprocess.Run(cmd); err != nil {
		return fmt.Errorf("cannot mount volume %s: %w", i, errors.Join(err, ctx.Err()))
	}
	return nil
}

// mountCeph returns the command that mounts a directory of CephFS with the kernel's client.
func (c *Cluster) mountCeph(ctx context.Context, path, point string, options []string) *exec.Cmd {
	options = append(slices.Clone(options), encrypted) // the last value counts, also if a storage class has one
	if c.Config != "" {
		options = append(options, "conf="+c.Config)
	}
	args := []string{c.User + "@." + sharedFS + "=" + path, point, "-o", strings.Join(options, ",")}
	cmd := exec.CommandContext(ctx, cmp.Or(c.Mount, "mount.ceph"), args...)
	cmd.Env = append(os.Environ(), "CEPH_KEYRING="+c.Keyring)
	return cmd
}

// stageShared mounts a subvolume for all pods of this host.
func (d *Driver) stageShared(ctx context.Context, i image, point string, options []string) error {
	m, err := mountedAt(point)
	switch {
	case err != nil:
		return err
	case m != nil && m.isOfSubvolume(i):
		return nil
	case m != nil:
		return fmt.Errorf("cannot mount volume %s: %s of %s is mounted at %s", i, m.fsType, m.source, point)
	}
	if err := os.MkdirAll(point, 0o750); err != nil {
		return fmt.Errorf("cannot mount volume %s: %w", i, err)
	}
	return d.Cluster.mountShared(ctx, i, point, options)
}
