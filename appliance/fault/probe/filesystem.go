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

// Space is what a file system has of blocks and of files.
type Space struct {
	Blocks, Free, Available uint64 // the last is for others than root
	Files, FreeFiles        uint64 // Files is 0 where there can be any number
}

// Used returns how much of the space for programs is used, in percent, as df shows it.
func (s Space) Used() float64 { return percent(s.Blocks-min(s.Free, s.Blocks), s.Available) }

func percent(used, free uint64) float64 {
	if used+free == 0 {
		return 0
	}
	return 100 * float64(used) / float64(used+free)
}

// SpaceOf asks the file system that holds path.
func SpaceOf(path string) (Space, error) {
	var s unix.Statfs_t
	if err := unix.Statfs(path, &s); err != nil {
		return Space{}, fmt.Errorf("cannot tell the space of %s: %w", path, err)
	}
	return Space{s.Blocks, s.Bfree, s.Bavail, s.Files, s.Ffree}, nil
}

// filesystems looks at file systems on disks of this host.
type filesystems struct {
	root tree
	ask  apart[answer]
	// what was said last: a file system that hangs keeps it
	before []api.Condition
}

const (
	statLimit = 2 * time.Second // for a file system to answer

	fillingFrom = 60 // percent; below there is time
	samplePause = 15 * time.Minute
	paceOf      = 6 * time.Hour
	paceAtLeast = 2 * time.Hour // of samples, before they tell a pace
)

// answer is what a file system says when it is asked.
type answer struct {
	Space
	stopped bool
}

func (l *filesystems) find(ctx context.Context, f *finds) {
	table, err := os.ReadFile(l.root.path("proc/self/mountinfo"))
	if err != nil {
		f.blind = true
		return
	}
	for _, m := range mounts(string(table), l.root.isForeign) {
		of := part("filesystem/" + nameOf(m.Mountpoint))
		said, done := l.ask.do(ctx, m.Mountpoint, statLimit, func() answer {
			space, _ := SpaceOf(l.root.path(m.Mountpoint))
			return answer{space, isStopped(m.Info) || l.root.hasErrors(m) && l.root.refuses(m)}
		})
		if !done {
			f.repeat(l.before, of)
			continue
		}
		if said.stopped {
			f.add("filesystem-read-only", of, "the kernel stopped writing to "+m.Mountpoint)
		}
		f.space(of, m.Mountpoint, said.Space)
	}
	l.before = f.wrong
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

// refuses tries a file system. Linux 6.12 does not show otherwise that ext4 gave one up. It makes a file without a
// name; where the daemon's sandbox forbids that, it reads an attribute, which fails then, too (fs/ext4/xattr.c).
func (t tree) refuses(m *mounted) bool {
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

// nameOf names a file system by where it is mounted.
func nameOf(mountpoint string) string {
	if name := strings.Trim(mountpoint, "/"); name != "" {
		return name
	}
	return "root"
}

// mounted is a file system and where it can be reached.
type mounted struct {
	*mountinfo.Info
	writable string // a directory where this program may write; empty: none
}

func (m *mounted) number() string { return fmt.Sprintf("%d:%d", m.Major, m.Minor) }

// mounts returns the file systems that hold what programs write, each once: by the place nearest to the root, because
// the sandbox of a service mounts parts of them again. Volumes of pods belong to their cluster.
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
		if whole := a.Root == "/"; whole != (b.Root == "/") {
			return whole
		}
		return len(a.Mountpoint) < len(b.Mountpoint)
	}
	for _, m := range all {
		i := slices.IndexFunc(out, func(o *mounted) bool { return o.Major == m.Major && o.Minor == m.Minor })
		if i < 0 {
			i, out = len(out), append(out, &mounted{Info: m})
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

// isForeign reports whether a file system is on something that people plug in for a while, or on a file.
func (t tree) isForeign(m *mounted) bool {
	device, err := filepath.EvalSymlinks(t.path("sys/dev/block", m.number()))
	return err == nil && (strings.Contains(device, "/usb") || strings.Contains(device, "/block/loop") ||
		strings.Contains(device, "/devices/rbd/"))
}

// isStopped reports whether the kernel gave a file system up (ext4's show_options; others become read-only). One that
// somebody mounted to be read only has that among the options of the mount, too.
func isStopped(m *mountinfo.Info) bool {
	options := strings.Split(m.VFSOptions, ",")
	if slices.Contains(options, "emergency_ro") || slices.Contains(options, "shutdown") {
		return true
	}
	mounted := strings.Split(m.Options, ",")
	return slices.Contains(options, "ro") && (m.Mountpoint == "/var" || slices.Contains(mounted, "rw"))
}

// space finds a file system that is full, or soon will be.
func (f *finds) space(of part, mountpoint string, s Space) {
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
			return fmt.Sprintf("%s holds %.0f %% of the files that it can", mountpoint, shown)
		})
	}
	f.sample(string(of), used, samplePause, paceOf)
	if left := f.hoursLeft(string(of), used); used >= fillingFrom && !math.IsInf(left, 1) {
		f.measure("filesystem-filling", of, left, 4, func(shown float64) string {
			return fmt.Sprintf("%s will be full in about %.0f hours if this goes on", mountpoint, max(shown, 1))
		})
	}
}

// sample remembers a value for as long as given, one in each pause.
func (h *history) sample(name string, value float64, pause, keep time.Duration) {
	h.Values[name] = slices.DeleteFunc(h.Values[name], func(s sample) bool {
		age := h.now.Sub(s.Time)
		return age > keep || age < 0
	})
	if list := h.Values[name]; len(list) == 0 || h.now.Sub(list[len(list)-1].Time) >= pause {
		h.Values[name], h.changed = append(list, sample{h.now, value}), true
	}
}

// hoursLeft returns when a share in percent will be complete at the pace of its samples. What grew long ago and rests
// now, or jumped a moment ago, as by one large download, does not go on for ever: the slower half of the time counts.
func (h *history) hoursLeft(name string, used float64) float64 {
	list := h.Values[name]
	if len(list) < 3 || h.now.Sub(list[0].Time) < paceAtLeast {
		return math.Inf(1)
	}
	first, middle := list[0], list[len(list)/2]
	pace := func(from, to sample) float64 { return (to.Value - from.Value) / to.Time.Sub(from.Time).Hours() }
	now := sample{h.now, used}
	if !h.now.After(middle.Time) {
		return math.Inf(1)
	}
	slowest := min(pace(first, middle), pace(middle, now))
	if slowest <= 0 {
		return math.Inf(1)
	}
	return (100 - used) / slowest
}
