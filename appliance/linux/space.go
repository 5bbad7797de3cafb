package linux

import (
	"fmt"
	"syscall"
)

// FreeSpace returns the percentage of the state file system that is available to users other than root.
func (m Machine) FreeSpace() (int, error) {
	var s syscall.Statfs_t
	if err := syscall.Statfs(m.path("var/lib"), &s); err != nil {
		return 0, fmt.Errorf("cannot read the free space of the state partition: %w", err)
	}
	return int(100 * s.Bavail / max(s.Blocks, 1)), nil
}

// Space returns the size of the state file system in bytes.
func (m Machine) Space() (int64, error) {
	var s syscall.Statfs_t
	if err := syscall.Statfs(m.path("var/lib"), &s); err != nil {
		return 0, fmt.Errorf("cannot read the size of the state partition: %w", err)
	}
	return int64(s.Blocks) * s.Frsize, nil
}
