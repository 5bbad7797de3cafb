//go:build linux

package sparse

import (
	"fmt"

	"golang.org/x/sys/unix"
)

// CheckRoom fails unless the file system of a directory can take size more bytes for a temporary copy of a disk. That
// must leave 10 % as df computes it, and 1.5 GiB, because the kubelet evicts pods at 6 % or 1 GiB.
func CheckRoom(dir string, size int64) error {
	var s unix.Statfs_t
	if err := unix.Statfs(dir, &s); err != nil {
		return fmt.Errorf("cannot read the free space of %s: %w", dir, err)
	}
	used := int64(s.Blocks-s.Bfree) * s.Frsize
	free := int64(s.Bavail) * s.Frsize
	if missing := size + max((used+free)/10, 3<<29) - free; missing > 0 {
		return fmt.Errorf("the host needs at least %d MiB more free space for a temporary copy; delete other data",
			missing>>20+1)
	}
	return nil
}
