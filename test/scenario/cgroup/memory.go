package cgroup

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"

	"github.com/moby/sys/mountinfo"
)

// Memory is a cgroup with the memory controller, in either version of the hierarchy (kernel:
// Documentation/admin-guide/cgroup-v2.rst and cgroup-v1/memory.rst).
type Memory struct {
	dir    string
	legacy bool // it is in the hierarchy of version 1, and was created by [StartWithMemory]
}

// StartWithMemory calls start, which starts processes in the cgroup unified, and returns the cgroup that accounts for
// their memory. That is the same one, unless this computer has the controller in version 1. There it is a new cgroup
// below this process's own, whose limits therefore still apply. Call [Memory.Release] even after an error.
func StartWithMemory(unified string, start func() error) (Memory, error) {
	own, err := ownLegacyMemory()
	if err != nil {
		return Memory{}, err
	}
	if own == "" {
		return Memory{dir: unified}, start()
	}
	dir, err := os.MkdirTemp(own, "roost-test-")
	if err != nil {
		return Memory{}, err
	}
	m := Memory{dir: dir, legacy: true}
	if err := join(dir); err != nil { // a process that moves later leaves its pages behind
		return m, err
	}
	err = start()
	return m, errors.Join(err, join(own))
}

// ownLegacyMemory returns the directory of this process's memory cgroup of version 1, or "" if it has none.
func ownLegacyMemory() (string, error) {
	text, err := os.ReadFile("/proc/self/cgroup")
	found := regexp.MustCompile(`(?m)^\d+:memory:(.*)$`).FindSubmatch(text)
	if found == nil {
		return "", err
	}
	mounts, err := mountinfo.GetMounts(func(m *mountinfo.Info) (skip, stop bool) {
		return m.FSType != "cgroup" || m.Root != "/" || !strings.Contains(m.VFSOptions, "memory"), false
	})
	if len(mounts) == 0 {
		return "", cmp.Or(err, errors.New("the hierarchy of the memory controller is not mounted"))
	}
	return filepath.Join(mounts[0].Mountpoint, string(found[1])), nil
}

func join(dir string) error { return os.WriteFile(filepath.Join(dir, "cgroup.procs"), []byte("0"), 0) }

// Release removes a cgroup that [StartWithMemory] has created. Its processes must have been ended.
func (m Memory) Release() error {
	if !m.legacy {
		return nil
	}
	return removeWhenEmpty(m.dir)
}

// Limit sets the bytes beyond which the kernel reclaims pages, and then kills a process. It forbids swapping.
func (m Memory) Limit(bytes int64) error {
	limit := strconv.FormatInt(bytes, 10)
	settings := [][2]string{{"memory.max", limit}, {"memory.swap.max", "0"}}
	if m.legacy {
		settings = [][2]string{{"memory.limit_in_bytes", limit}, {"memory.memsw.limit_in_bytes", limit}}
	}
	for _, s := range settings {
		if err := os.WriteFile(filepath.Join(m.dir, s[0]), []byte(s[1]), 0); err != nil {
			return fmt.Errorf("cannot limit memory: %w", err)
		}
	}
	return nil
}

// Used returns the bytes in use without the page cache, which MemAvailable of proc_meminfo(5) also counts as available.
func (m Memory) Used() (int64, error) {
	usage := "memory.current"
	if m.legacy {
		usage = "memory.usage_in_bytes"
	}
	total, totalErr := m.number(usage, "")
	active, activeErr := m.number("memory.stat", "active_file ")
	inactive, inactiveErr := m.number("memory.stat", "inactive_file ")
	return total - active - inactive, cmp.Or(totalErr, activeErr, inactiveErr)
}

// Kills returns the number of processes that the kernel has killed for lack of memory.
func (m Memory) Kills() (int64, error) {
	if m.legacy {
		return m.number("memory.oom_control", "oom_kill ")
	}
	return m.number("memory.events", "oom_kill ")
}

// number returns the number in the first line of a file that has a prefix.
func (m Memory) number(file, prefix string) (int64, error) {
	text, err := os.ReadFile(filepath.Join(m.dir, file))
	for line := range strings.Lines(string(text)) {
		if value, found := strings.CutPrefix(line, prefix); found {
			return strconv.ParseInt(strings.TrimSpace(value), 10, 64)
		}
	}
	return 0, cmp.Or(err, fmt.Errorf("cannot find %q in %s", prefix, file))
}
