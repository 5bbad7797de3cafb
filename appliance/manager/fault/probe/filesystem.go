package probe

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"

	"roost/appliance/api"
)

// Space is the block and inode usage of a file system.
type Space struct {
	Blocks, Free, Available uint64 // Available excludes the blocks reserved for root
	Files, FreeFiles        uint64 // inodes; Files is 0 if their number is unlimited
}

// Used returns the used space in percent, as df computes it.
func (s Space) Used() float64 { return percent(s.Blocks-min(s.Free, s.Blocks), s.Available) }

func percent(used, free uint64) float64 {
	if used+free == 0 {
		return 0
	}
	return 100 * float64(used) / float64(used+free)
}

// SpaceOf returns the usage of the file system that contains path.
func SpaceOf(path string) (Space, error) {
	var s unix.Statfs_t
	if err := unix.Statfs(path, &s); err != nil {
		return Space{}, fmt.Errorf("cannot read the disk usage of %s: %w", path, err)
	}
	return Space{s.Blocks, s.Bfree, s.Bavail, s.Files, s.Ffree}, nil
}

// filesystemProbe checks the file systems on this host's disks.
type filesystemProbe struct {
	root tree
	stat boundedCall[filesystemStatus]
	// before is the previous result, which is reused for a file system that hangs.
	before []api.Condition
}

const (
	statTimeout = 2 * time.Second

	fillingFrom    = 60 // percent used below which the fill rate is ignored
	sampleInterval = 15 * time.Minute
	rateWindow     = 6 * time.Hour
	minRateWindow  = 2 * time.Hour // time span of samples needed to compute a rate
)

// filesystemStatus is the result of checking one file system.
type filesystemStatus struct {
	Space
	stopped bool
}

func (l *filesystemProbe) check(ctx context.Context, f *result) {
	table, err := os.ReadFile(l.root.path("proc/self/mountinfo"))
	if err != nil {
		f.inconclusive = true
		return
	}
	for _, m := range mounts(string(table), l.root.isForeign) {
		of := part("filesystem/" + nameOf(m.Mountpoint))
		status, done := l.stat.do(ctx, m.Mountpoint, statTimeout, func() filesystemStatus {
			space, _ := SpaceOf(l.root.path(m.Mountpoint))
			return filesystemStatus{space, isStopped(m.Info) || l.root.hasErrors(m) && l.root.rejectsIO(m)}
		})
		if !done {
			f.repeat(l.before, of)
			continue
		}
		if status.stopped {
			f.add("filesystem-read-only", of, "the kernel stopped writing to "+m.Mountpoint)
		}
		f.space(of, m.Mountpoint, status.Space)
	}
	l.before = f.conditions
}

// hasErrors reports whether the kernel found errors in a file system.
func (t tree) hasErrors(m *mounted) bool {
	device, err := os.Readlink(t.path("sys/dev/block", m.number()))
	if err != nil {
		return false
	}
	n, _ := t.number("sys/fs/ext4", filepath.Base(device), "errors_count")
	return n > 0
}

// rejectsIO tests whether ext4 has aborted a file system, which Linux 6.12 does not expose otherwise. It creates an
// unnamed file. Where the daemon's sandbox forbids that, it reads an extended attribute, which also fails after an
// abort (fs/ext4/xattr.c).
func (t tree) rejectsIO(m *mounted) bool {
	if m.writable == "" {
		_, err := unix.Getxattr(t.path(m.Mountpoint), "user.roost", nil)
		return errors.Is(err, unix.EIO)
	}
	fd, err := unix.Open(t.path(m.writable), unix.O_TMPFILE|unix.O_WRONLY|unix.O_CLOEXEC, 0o600)
	if err == nil {
		unix.Close(fd)
	}
	return errors.Is(err, unix.EROFS) || errors.Is(err, unix.EIO)
}

// nameOf derives the entity name of a file system from its mount point.
func nameOf(mountpoint string) string {
	if name := strings.Trim(mountpoint, "/"); name != "" {
		return name
	}
	return "root"
}

// mounted is a mounted file system.
type mounted struct {
	*mountinfo.Info
	writable string // a mount point that this process may write to, if any
}

func (m *mounted) number() string { return fmt.Sprintf("%d:%d", m.Major, m.Minor) }

// mounts returns each local disk file system once, by the mount point nearest to the root, because a service's
// sandbox bind-mounts parts of them again. Pod volumes are left to their cluster.
func mounts(table string, foreign func(*mounted) bool) (out []*mounted) {
	all, err := mountinfo.GetMountsFromReader(strings.NewReader(table), func(m *mountinfo.Info) (skip, stop bool) {
		return !slices.Contains([]string{"ext2", "ext3", "ext4", "xfs", "btrfs", "f2fs", "bcachefs"}, m.FSType) ||
			strings.HasPrefix(m.Mountpoint, "/var/lib/kubelet/") || strings.HasPrefix(m.Mountpoint, "/run/"), false
	})
	if err != nil {
		return nil
	}
	better := func(a, b *mountinfo.Info) bool {
		if state := a.Mountpoint == "/var"; state || b.Mountpoint == "/var" {
			return state
		}
		if entire := a.Root == "/"; entire != (b.Root == "/") {
			return entire
		}
		return len(a.Mountpoint) < len(b.Mountpoint)
	}
	for _, m := range all {
		i := slices.IndexFunc(out, func(o *mounted) bool { return o.Major == m.Major && o.Minor == m.Minor })
		if i < 0 {
			i = len(out)
			out = append(out, &mounted{Info: m})
		}
		if better(m, out[i].Info) {
			out[i].Info = m
		}
		if slices.Contains(strings.Split(m.Options, ","), "rw") {
			out[i].writable = m.Mountpoint
		}
	}
	return slices.DeleteFunc(out, func(m *mounted) bool { return m.Mountpoint != "/var" && foreign(m) })
}

// isForeign reports whether a file system is on a USB, loop or RBD device.
func (t tree) isForeign(m *mounted) bool {
	device, err := filepath.EvalSymlinks(t.path("sys/dev/block", m.number()))
	return err == nil && (strings.Contains(device, "/usb") || strings.Contains(device, "/block/loop") ||
		strings.Contains(device, "/devices/rbd/"))
}

// isStopped reports whether the kernel has stopped writing to a file system (ext4's show_options; other types become
// read-only). A deliberately read-only mount differs in that it also has "ro" in its mount options.
func isStopped(m *mountinfo.Info) bool {
	options := strings.Split(m.VFSOptions, ",")
	if slices.Contains(options, "emergency_ro") || slices.Contains(options, "shutdown") {
		return true
	}
	mounted := strings.Split(m.Options, ",")
	return slices.Contains(options, "ro") && (m.Mountpoint == "/var" || slices.Contains(mounted, "rw"))
}

// space reports a file system that is full or filling up.
func (f *result) space(of part, mountpoint string, s Space) {
	if s.Blocks == 0 {
		return
	}
	used := s.Used()
	f.measure("filesystem-full", of, used, 1, func(shown float64) string {
		return fmt.Sprintf("%.0f %% of %s is used", shown, mountpoint)
	})
	if s.Files > 0 {
		files := percent(s.Files-min(s.FreeFiles, s.Files), s.FreeFiles)
		f.measure("filesystem-files", of, files, 1, func(shown float64) string {
			return fmt.Sprintf("%s uses %.0f %% of its inodes", mountpoint, shown)
		})
	}
	f.sample(string(of), used, sampleInterval, rateWindow)
	if left := f.hoursLeft(string(of), used); used >= fillingFrom && !math.IsInf(left, 1) {
		f.measure("filesystem-filling", of, left, 4, func(shown float64) string {
			return fmt.Sprintf("%s will be full in about %.0f hours at the current rate", mountpoint, max(shown, 1))
		})
	}
}

// sample records a value at most once per interval, and drops samples older than retention.
func (h *history) sample(name string, value float64, interval, retention time.Duration) {
	h.Values[name] = slices.DeleteFunc(h.Values[name], func(s sample) bool {
		age := h.now.Sub(s.Time)
		return age > retention || age < 0
	})
	if list := h.Values[name]; len(list) == 0 || h.now.Sub(list[len(list)-1].Time) >= interval {
		h.Values[name] = append(list, sample{h.now, value})
		h.changed = true
	}
}

// hoursLeft extrapolates when a percentage reaches 100. It uses the slower half of the sampled period, so that neither
// past growth nor a single jump, such as a large download, counts as a trend.
func (h *history) hoursLeft(name string, used float64) float64 {
	list := h.Values[name]
	if len(list) < 3 || h.now.Sub(list[0].Time) < minRateWindow {
		return math.Inf(1)
	}
	first := list[0]
	middle := list[len(list)/2]
	rate := func(from, to sample) float64 { return (to.Value - from.Value) / to.Time.Sub(from.Time).Hours() }
	now := sample{h.now, used}
	if !h.now.After(middle.Time) {
		return math.Inf(1)
	}
	slowest := min(rate(first, middle), rate(middle, now))
	if slowest <= 0 {
		return math.Inf(1)
	}
	return (100 - used) / slowest
}
