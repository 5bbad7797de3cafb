package install

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"
)

// Strip erases all signatures from a disk that is about to be wiped, and nothing else. It first stops arrays and
// volumes that the running system assembled from the disk. It refuses a disk that is mounted or otherwise in use.
//
// Strip must run before any old content is overwritten. A RAID superblock at the end of the disk that survived a power
// cut would make the disk a valid member of its old array, which would then read the zeroed start as data.
func Strip(ctx context.Context, path string) error {
	info, err := os.Stat(path)
	if err != nil {
		return fmt.Errorf("cannot wipe disk: %w", err)
	}
	found, err := Inspect(ctx, path)
	if err != nil {
		return err
	}
	if info.Mode()&os.ModeDevice != 0 { // an image file has no users
		if err := release(ctx, system{root: "/", run: run}, path, len(found) > 0); err != nil {
			return fmt.Errorf("cannot wipe disk %s: %w", path, err)
		}
	}
	if len(found) == 0 {
		return nil
	}
	// Without --force, wipefs keeps the partition table of an image file. The disk is known to be unused.
	if _, err := run(ctx, "wipefs", "--all", "--force", "--quiet", "--", path); err != nil {
		return fmt.Errorf("cannot wipe disk: %w", err)
	}
	return nil
}

// system is the running system, or a fake one in tests.
type system struct {
	root string
	run  func(ctx context.Context, name string, args ...string) ([]byte, error)
}

// release stops the idle devices that are stacked on a disk, if stopIdle is set, and checks that the disk is then
// unused.
func release(ctx context.Context, s system, path string, stopIdle bool) error {
	real, err := filepath.EvalSymlinks(filepath.Join(s.root, path))
	if err != nil {
		return err
	}
	name := strings.ReplaceAll(strings.TrimPrefix(real, filepath.Join(s.root, "dev")+"/"), "/", "!")
	u := s.users(name)
	if len(u.busy) > 0 {
		return fmt.Errorf("it is in use: %s; name another disk", strings.Join(u.busy, ", "))
	}
	for _, device := range u.idle {
		if !stopIdle {
			return fmt.Errorf("it is in use: %s is stacked on it; name another disk", s.title(device))
		}
		if err := s.stop(ctx, device); err != nil {
			return fmt.Errorf("it is in use, and %s cannot be stopped: %w", s.title(device), err)
		}
	}
	f, err := os.OpenFile(real, os.O_RDONLY|unix.O_EXCL, 0) // fails if it or a partition is mounted (open(2))
	if errors.Is(err, unix.EBUSY) {
		return errors.New("it is in use by the running system; name another disk")
	}
	if err != nil {
		return err
	}
	return f.Close()
}

// users lists the users of a disk: busy describes mounts and swap, and idle holds the stacked devices, topmost first.
type users struct {
	busy []string
	idle []string
}

// users finds the users of a device, its partitions, and all devices stacked on them.
func (s system) users(device string) (u users) {
	for _, mount := range s.mounts(device) {
		u.busy = append(u.busy, fmt.Sprintf("%s is mounted on %s", s.title(device), mount))
	}
	if s.swaps(device) {
		u.busy = append(u.busy, s.title(device)+" is swap space")
	}
	dir := filepath.Join(s.root, "sys/class/block", device)
	holders, _ := os.ReadDir(filepath.Join(dir, "holders"))
	for _, holder := range holders {
		u = u.with(s.users(holder.Name()))
		u = u.with(users{idle: []string{holder.Name()}})
	}
	entries, _ := os.ReadDir(dir)
	for _, entry := range entries {
		if _, err := os.Stat(filepath.Join(dir, entry.Name(), "partition")); err == nil {
			u = u.with(s.users(entry.Name()))
		}
	}
	return u
}

// with merges more into u without duplicates, because a volume may span several partitions.
func (u users) with(more users) users {
	add := func(list, more []string) []string {
		for _, one := range more {
			if !slices.Contains(list, one) {
				list = append(list, one)
			}
		}
		return list
	}
	return users{busy: add(u.busy, more.busy), idle: add(u.idle, more.idle)}
}

func (s system) text(name string) string {
	b, _ := os.ReadFile(filepath.Join(s.root, name))
	return strings.TrimSpace(string(b))
}

// mapped returns the device-mapper name of a device, or "" if it has none.
func (s system) mapped(device string) string { return s.text("sys/class/block/" + device + "/dm/name") }

func (s system) title(device string) string {
	if name := s.mapped(device); name != "" {
		return "/dev/mapper/" + name
	}
	return "/dev/" + strings.ReplaceAll(device, "!", "/")
}

// mounts returns the mount points of a device. It matches the source as well as the device number, because btrfs
// reports an anonymous number. If the table is unreadable, the exclusive open in [release] still detects a mount.
func (s system) mounts(device string) (points []string) {
	number := s.text("sys/class/block/" + device + "/dev")
	table, _ := mountinfo.GetMountsFromReader(strings.NewReader(s.text("proc/self/mountinfo")), nil)
	for _, m := range table {
		if fmt.Sprintf("%d:%d", m.Major, m.Minor) == number || m.Source == s.title(device) ||
			m.Source == "/dev/"+device {
			points = append(points, m.Mountpoint)
		}
	}
	return points
}

func (s system) swaps(device string) bool {
	for line := range strings.Lines(s.text("proc/swaps")) {
		if path, _, _ := strings.Cut(line, " "); path == "/dev/"+device {
			return true
		}
	}
	return false
}

// stop deactivates a stacked volume or array. It does not modify the data on the disks.
func (s system) stop(ctx context.Context, device string) error {
	command := []string{"mdadm", "--stop", "/dev/" + device}
	if name := s.mapped(device); name != "" {
		command = []string{"dmsetup", "remove", name}
	}
	_, err := s.run(ctx, command[0], command[1:]...)
	return err
}
