package volume

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"roost/appliance/component/ceph/rbd"
	"roost/images/subprocess"
)

// Cluster is a Ceph cluster, accessed through Ceph's command-line tools.
type Cluster struct {
	Program string // program for block devices; rbd when empty
	Ceph    string // program for shared volumes; ceph when empty
	Rados   string // program for the headers of images; rados when empty
	Mount   string // program for shared volumes; mount.ceph when empty
	Config  string // ceph.conf; the programs' default when empty
	User    string // user name without "client."; admin when empty
	Keyring string // file with the user's key
	FUSE    *FUSE  // attaches volumes; the kernel's clients do when nil

	Library Library // a new connection for each use when nil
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
	return c.call(ctx, "rbd", nil, args...)
}

// options returns the options with which Ceph's programs access the cluster.
func (c *Cluster) options() (all []string) {
	for _, option := range [][2]string{{"--conf", c.Config}, {"--id", c.User}, {"--keyring", c.Keyring}} {
		if option[1] != "" {
			all = append(all, option[0], option[1])
		}
	}
	return all
}

// call runs rbd, rados or ceph and returns its output.
func (c *Cluster) call(ctx context.Context, name string, input []byte, args ...string) ([]byte, error) {
	program := cmp.Or(map[string]string{"rbd": c.Program, "rados": c.Rados, "ceph": c.Ceph}[name], name)
	cmd := exec.CommandContext(ctx, program, append(c.options(), args...)...)
	cmd.Stdin = bytes.NewReader(input)
	out, err := subprocess.Output(cmd)
	if ctx.Err() != nil {
		return nil, fmt.Errorf("cannot %s: %w", verb(args), ctx.Err())
	}
	var runErr *subprocess.Error
	var exitErr *exec.ExitError
	if errors.As(err, &runErr) && errors.As(err, &exitErr) {
		return nil, &failure{program: name, verb: verb(args), errno: syscall.Errno(exitErr.ExitCode()),
			stderr: lastLine(runErr.Messages)}
	}
	if err != nil {
		return nil, fmt.Errorf("cannot %s: %w", verb(args), err)
	}
	return out, nil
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

const imageFeatures = "layering,exclusive-lock,deep-flatten" // see dropObjectMap

// create creates an image of size bytes, a multiple of 1 MiB. It fails with EEXIST if the image exists.
func (c *Cluster) create(ctx context.Context, i image, size int64) error {
	if i.shared() {
		return c.createShared(ctx, i, size)
	}
	_, err := c.run(ctx, "create", i.String(), "--size", megabytes(size), "--rbd_default_features="+imageFeatures)
	return err
}

func megabytes(size int64) string { return strconv.FormatInt(size/mib, 10) + "M" }

// size returns an image's size. It fails with ENOENT if there is no such image.
func (c *Cluster) size(ctx context.Context, i image) (int64, error) {
	if i.shared() {
		v, err := c.subvolumeInfo(ctx, i)
		return v.size, err
	}
	info, err := c.info(ctx, i)
	return info.Size, err
}

// imageInfo describes an RBD image.
type imageInfo struct {
	ID       string   `json:"id"`
	Size     int64    `json:"size"` // bytes
	Features []string `json:"features"`

	Snapshots int `json:"snapshot_count"` // including the removed ones that clones still need
}

func (i imageInfo) hasObjectMap() bool { return slices.Contains(i.Features, "object-map") }

func (c *Cluster) info(ctx context.Context, i image) (imageInfo, error) {
	out, err := c.run(ctx, "info", i.String(), "--format", "json")
	if err != nil {
		return imageInfo{}, err
	}
	return parseInfo(out)
}

// parseInfo parses the JSON output of rbd info.
func parseInfo(out []byte) (info imageInfo, err error) {
	if err := json.Unmarshal(out, &info); err != nil || info.Size <= 0 || !isName(info.ID) {
		return imageInfo{}, fmt.Errorf("cannot read the description of an image: rbd printed %.200q", out)
	}
	return info, nil
}

func (c *Cluster) grow(ctx context.Context, i image, size int64) error {
	if i.shared() {
		_, err := c.subvolume(ctx, "resize", i, strconv.FormatInt(size, 10), "--no_shrink")
		return err
	}
	_, err := c.run(ctx, "resize", i.String(), "--size", megabytes(size), "--no-progress")
	return err
}

// remove removes a volume. Ceph keeps the data that its snapshots and clones need.
func (c *Cluster) remove(ctx context.Context, i image) error {
	if i.shared() {
		_, err := c.subvolume(ctx, "rm", i, "--retain-snapshots")
		return err
	}
	// A large image can take longer than a call may, and an interrupted removal starts again from the beginning.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Hour)
	defer cancel()
	_, err := c.run(ctx, "rm", i.String(), "--no-progress")
	if !failed(err, syscall.ENOTEMPTY) {
		return err
	}
	if others, failure := c.removeOwnSnapshots(ctx, i); others || failure != nil {
		return cmp.Or(failure, err)
	}
	if _, err = c.run(ctx, "rm", i.String(), "--no-progress"); !failed(err, syscall.ENOTEMPTY) {
		return err
	}
	// It has clones, and no users: librbd checks those first (PreRemoveRequest.cc).
	info, err := c.info(ctx, i)
	if err == nil {
		_, err = c.run(ctx, "rename", i.String(), image{i.pool, info.ID + rbd.DeletedSuffix}.String())
	}
	return err
}

// meta returns a metadata value of an image; empty if it is not set.
func (c *Cluster) meta(ctx context.Context, i image, key string) (string, error) {
	values, err := c.allMeta(ctx, i)
	return values[key], err
}

func (c *Cluster) allMeta(ctx context.Context, i image) (map[string]string, error) {
	out, err := c.run(ctx, "image-meta", "list", i.String(), "--format", "json")
	if err != nil {
		return nil, err
	}
	return parseMeta(out)
}

// parseMeta parses the output of rbd image-meta list, which is empty if there is no metadata.
func parseMeta(out []byte) (values map[string]string, err error) {
	if len(bytes.TrimSpace(out)) > 0 && json.Unmarshal(out, &values) != nil {
		return nil, fmt.Errorf("cannot read the metadata of an image: rbd printed %.200q", out)
	}
	if values == nil {
		values = map[string]string{}
	}
	return values, nil
}
