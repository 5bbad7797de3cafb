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

// Strip makes a disk that is about to be wiped nobody's: it erases every signature, and nothing else. Arrays and
// volumes that the running system assembled of what it found on the disk are taken apart before; a disk that is
// mounted, or in use in another way, is refused.
//
// It comes before the first byte of the old contents goes. A mark at the end of the disk that outlived a power cut
// would make the disk a member in good standing of its old array, and the array would take the zeros at the beginning
// for data.
func Strip(ctx context.Context, path string) error {
	info, err := os.Stat(path)
	if err != nil {
		return fmt.Errorf("cannot wipe disk: %w", err)
	}
	found, err := Inspect(ctx, path)
	if err != nil {
		return err
	}
	if info.Mode()&os.ModeDevice != 0 { // nothing uses an image in a file
		if err := release(ctx, system{root: "/", run: run}, path, len(found) > 0); err != nil {
			return fmt.Errorf("cannot wipe disk %s: %w", path, err)
		}
	}
	if len(found) == 0 {
		return nil
	}
	// By force, for else it leaves the partition table of an image in a file; nobody uses the disk.
	if _, err := run(ctx, "wipefs", "--all", "--force", "--quiet", "--", path); err != nil {
		return fmt.Errorf("cannot wipe disk: %w", err)
	}
	return nil
}

// system is the running system, or a recorded one.
type system struct {
	root string
	run  func(ctx context.Context, name string, args ...string) ([]byte, error)
}

// release takes apart what the system made of a disk, if it may, and demands that nothing uses the disk then.
func release(ctx context.Context, s system, path string, apart bool) error {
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
		if !apart {
			return fmt.Errorf("it is in use: %s is made of it; name another disk", s.title(device))
		}
		if err := s.stop(ctx, device); err != nil {
			return fmt.Errorf("it is in use, and %s cannot be taken apart: %w", s.title(device), err)
		}
	}
	f, err := os.OpenFile(real, os.O_RDONLY|unix.O_EXCL, 0) // no mounted file system, no partition of it (open(2))
	if errors.Is(err, unix.EBUSY) {
		return errors.New("it is in use by the running system; name another disk")
	}
	if err != nil {
		return err
	}
	return f.Close()
}

// users is who uses a disk: people's data in use, and devices that are made of it but that nobody uses, the uppermost
// first.
type users struct {
	busy []string
	idle []string
}

// users looks at a device, its partitions, and all that is made of them.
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

// with adds others, each once: a volume may lie on several partitions.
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

// mapped is the device mapper's name of a device; empty for others.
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

// stop ends a device that the system made of others: a volume, or an array. What is on the disks stays as it is.
func (s system) stop(ctx context.Context, device string) error {
	command := []string{"mdadm", "--stop", "/dev/" + device}
	if name := s.mapped(device); name != "" {
		command = []string{"dmsetup", "remove", name}
	}
	_, err := s.run(ctx, command[0], command[1:]...)
	return err
}
