// Package cgroup measures the CPU time of tests with the unified cgroup hierarchy. Unlike getrusage(2), a cgroup also
// counts daemons and emulators that no parent waits for. Unlike /proc/stat, it does not count another scenario.
// The package also limits the memory of a lab's container.
package cgroup

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"time"

	"github.com/moby/sys/mountinfo"
)

// Root returns the mount point of the hierarchy.
func Root() (string, error) {
	mounts, err := mountinfo.GetMounts(mountinfo.FSTypeFilter("cgroup2"))
	if len(mounts) == 0 {
		return "", cmp.Or(err, errors.New("the unified cgroup hierarchy is not mounted"))
	}
	return mounts[0].Mountpoint, nil
}

// Own returns the directory of this process's cgroup.
func Own() (string, error) {
	root, err := Root()
	if err != nil {
		return "", err
	}
	text, err := os.ReadFile("/proc/self/cgroup")
	found := regexp.MustCompile(`(?m)^0::(.*)$`).FindSubmatch(text)
	if found == nil {
		return "", cmp.Or(err, errors.New("this process is not in the unified cgroup hierarchy"))
	}
	return filepath.Join(root, string(found[1])), nil
}

// Create creates and opens a cgroup below this process's own, with a name that begins with prefix.
func Create(prefix string) (*os.File, error) {
	own, err := Own()
	if err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp(own, prefix)
	if err != nil {
		return nil, err
	}
	return os.Open(dir)
}

// CPUTime returns the time that all present and past processes of a cgroup and its descendants have used.
func CPUTime(dir string) (time.Duration, error) {
	text, err := os.ReadFile(filepath.Join(dir, "cpu.stat"))
	if err != nil {
		return 0, err
	}
	var microseconds int64
	_, err = fmt.Sscanf(string(text), "usage_usec %d", &microseconds)
	return time.Duration(microseconds) * time.Microsecond, err
}

// Remove kills the processes of a cgroup, and removes it with its descendants.
func Remove(dir string) error {
	if err := os.WriteFile(filepath.Join(dir, "cgroup.kill"), []byte("1"), 0); err != nil {
		return err
	}
	return removeWhenEmpty(dir)
}

func removeWhenEmpty(dir string) error {
	deadline := time.Now().Add(time.Minute)
	for {
		err := removeTree(dir)
		if err == nil || time.Now().After(deadline) {
			return err
		}
		time.Sleep(20 * time.Millisecond) // a cgroup is busy until its killed processes have exited
	}
}

func removeTree(root string) error {
	var dirs []string
	err := filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.IsDir() {
			dirs = append(dirs, path)
		}
		return err
	})
	for _, dir := range slices.Backward(dirs) {
		err = errors.Join(err, os.Remove(dir))
	}
	return err
}
