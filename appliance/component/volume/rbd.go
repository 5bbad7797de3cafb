package volume

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// Cluster is a Ceph cluster, accessed through Ceph's command-line tools.
type Cluster struct {
	Program string // for block devices; rbd when empty
	Ceph    string // for shared volumes; ceph when empty
	Mount   string // for shared volumes; mount.ceph when empty
	Config  string // ceph.conf; the programs' default when empty
	User    string // without "client."; admin when empty
	Keyring string // file with the user's key
}

// failure is a failed call of rbd or ceph, whose exit status is an errno.
type failure struct {
	program string
	verb    string
	errno   syscall.Errno
	stderr  string
}

func (f *failure) Error() string {
	return fmt.Sprintf("cannot %s: %s exited with %d (%s): %s", f.verb, f.program, int(f.errno),
		f.errno.Error(), f.stderr)
}

// failed reports whether rbd or ceph failed with errno.
func failed(err error, errno syscall.Errno) bool {
	var f *failure
	return errors.As(err, &f) && f.errno == errno
}

// run runs rbd and returns its output.
func (c *Cluster) run(ctx context.Context, args ...string) ([]byte, error) {
	return c.call(ctx, "rbd", args...)
}

// call runs rbd or ceph and returns its output.
func (c *Cluster) call(ctx context.Context, name string, args ...string) ([]byte, error) {
	program := cmp.Or(map[string]string{"rbd": c.Program, "ceph": c.Ceph}[name], name)
	var all []string
	for _, option := range [][2]string{{"--conf", c.Config}, {"--id", c.User}, {"--keyring", c.Keyring}} {
		if option[1] != "" {
			all = append(all, option[0], option[1])
		}
	}
	cmd := exec.CommandContext(ctx, program, append(all, args...)...)
	cmd.WaitDelay = 5 * time.Second
	var out, stderr bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &stderr
	err := cmd.Run()
	if ctx.Err() != nil {
		return nil, fmt.Errorf("cannot %s: %w", verb(args), ctx.Err())
	}
	var exitErr *exec.ExitError
	if errors.As(err, &exitErr) {
		return nil, &failure{program: name, verb: verb(args), errno: syscall.Errno(exitErr.ExitCode()),
			stderr: lastLine(stderr.String())}
	}
	if err != nil {
		return nil, fmt.Errorf("cannot %s: %w", verb(args), err)
	}
	return out.Bytes(), nil
}

// verb returns the subcommand of a call: the arguments before the first option.
func verb(args []string) string {
	for i, a := range args {
		if strings.HasPrefix(a, "-") {
			return strings.Join(args[:i], " ")
		}
	}
	return strings.Join(args, " ")
}

func lastLine(s string) string {
	s = strings.TrimSpace(s)
	return s[strings.LastIndex(s, "\n")+1:]
}

// image is a volume in Ceph.
type image struct{ pool, name string }

func (i image) String() string { return i.pool + "/" + i.name }

// parseID parses a volume ID. It rejects IDs that this driver does not generate.
func parseID(id string) (image, bool) {
	pool, name, ok := strings.Cut(id, "/")
	return image{pool, name}, ok && isName(pool) && isName(name)
}

// maxName is the longest name of a pool or image that this driver uses.
const maxName = 80

// isName reports whether rbd parses s as a pool or image name, not as an option or a path.
func isName(s string) bool {
	return s != "" && len(s) <= maxName && s[0] != '-' && s[0] != '.' && !strings.ContainsFunc(s, func(r rune) bool {
		return (r < 'a' || r > 'z') && (r < 'A' || r > 'Z') && (r < '0' || r > '9') && !strings.ContainsRune("._-", r)
	})
}

const mib = 1 << 20

// create creates an image of size bytes, a multiple of 1 MiB. It fails with EEXIST if the image exists.
func (c *Cluster) create(ctx context.Context, i image, size int64) error {
	if i.shared() {
		return c.createShared(ctx, i, size)
	}
	_, err := c.run(ctx, "create", i.String(), "--size", megabytes(size))
	return err
}

func megabytes(size int64) string { return strconv.FormatInt(size/mib, 10) + "M" }

// size returns an image's size. It fails with ENOENT if there is no such image.
func (c *Cluster) size(ctx context.Context, i image) (int64, error) {
	if i.shared() {
		v, err := c.subvolumeInfo(ctx, i)
		return v.size, err
	}
	out, err := c.run(ctx, "info", i.String(), "--format", "json")
	if err != nil {
		return 0, err
	}
	return parseInfo(out)
}

// parseInfo parses the JSON output of rbd info.
func parseInfo(out []byte) (int64, error) {
	info := struct {
		Size int64 `json:"size"`
	}{}
	if err := json.Unmarshal(out, &info); err != nil || info.Size <= 0 {
		return 0, fmt.Errorf("cannot read the size of an image: rbd printed %.200q", out)
	}
	return info.Size, nil
}

func (c *Cluster) grow(ctx context.Context, i image, size int64) error {
	if i.shared() {
		_, err := c.subvolume(ctx, "resize", i, strconv.FormatInt(size, 10), "--no_shrink")
		return err
	}
	_, err := c.run(ctx, "resize", i.String(), "--size", megabytes(size), "--no-progress")
	return err
}

func (c *Cluster) remove(ctx context.Context, i image) error {
	if i.shared() {
		_, err := c.subvolume(ctx, "rm", i)
		return err
	}
	_, err := c.run(ctx, "rm", i.String(), "--no-progress")
	return err
}

// meta returns a metadata value of an image; empty if it is not set.
func (c *Cluster) meta(ctx context.Context, i image, key string) (string, error) {
	out, err := c.run(ctx, "image-meta", "list", i.String(), "--format", "json")
	if err != nil {
		return "", err
	}
	return parseMeta(out, key)
}

// parseMeta parses the output of rbd image-meta list, which is empty if there is no metadata.
func parseMeta(out []byte, key string) (string, error) {
	values := map[string]string{}
	if len(bytes.TrimSpace(out)) == 0 {
		return "", nil
	}
	if err := json.Unmarshal(out, &values); err != nil {
		return "", fmt.Errorf("cannot read the metadata of an image: rbd printed %.200q", out)
	}
	return values[key], nil
}

func (c *Cluster) setMeta(ctx context.Context, i image, key, value string) error {
	_, err := c.run(ctx, "image-meta", "set", i.String(), key, value)
	return err
}

// mapped is an image that is attached to this host.
type mapped struct {
	image
	device string
}

// devices lists the images that are attached to this host. The list comes from the kernel, not from Ceph.
func (c *Cluster) devices(ctx context.Context) ([]mapped, error) {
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

// lockTimeout is how many seconds to wait for the lock of a dead host; Ceph releases it after 30.
const lockTimeout = 60

// attach maps an image to a block device of this host, if it is not mapped yet.
func (c *Cluster) attach(ctx context.Context, i image, mode access) (string, error) {
	device, err := c.device(ctx, i)
	if err != nil || device != "" {
		return device, err
	}
	args := []string{"device", "map", i.String()}
	switch mode {
	case accessExclusive:
		// The kernel acquires the exclusive lock now and does not release it on request. It breaks the lock of a dead
		// host.
		args = append(args, "--options", fmt.Sprintf("exclusive,lock_timeout=%d", lockTimeout))
	case accessReadOnly:
		args = append(args, "--read-only")
	}
	out, err := c.run(ctx, args...)
	if err != nil {
		return "", err
	}
	device = strings.TrimSpace(string(out))
	if !strings.HasPrefix(device, "/dev/") {
		return "", fmt.Errorf("cannot attach %s: rbd printed %.200q instead of a device", i, device)
	}
	return device, nil
}

// detach unmaps a block device. It fails with EBUSY while the device is in use.
func (c *Cluster) detach(ctx context.Context, device string) error {
	_, err := c.run(ctx, "device", "unmap", device)
	return err
}
