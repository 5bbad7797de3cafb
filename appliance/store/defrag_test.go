package store

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sys/unix"
)

// TestDefragNeedsRoom does not start a copy that would fill the disk, on which etcd exits at its next write.
func TestDefragNeedsRoom(t *testing.T) {
	disk := t.TempDir()
	if err := unix.Mount("tmpfs", disk, "tmpfs", 0, "size=256m"); err != nil {
		t.Skip("cannot mount a small disk: ", err)
	}
	defer unix.Unmount(disk, unix.MNT_DETACH)
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	s, err := Open(t.Context(), Config{Dir: filepath.Join(disk, "store"), Name: "c"})
	must(s, err)
	defer s.Close()
	s.stopCompactor()
	s.defaultShare = 10 << 20
	for i := range 52 {
		must(s.client.Put(t.Context(), fmt.Sprint("/guest/", i%4, "/", i), strings.Repeat("x", 256<<10)))
	}
	deleted, err := s.client.Delete(t.Context(), "/guest/1", clientv3.WithRange("/guest/4"))
	must(deleted, err)
	must(s.client.Compact(t.Context(), deleted.Header.Revision, clientv3.WithCompactPhysical()))
	data := s.etcd.Server.Backend()
	for range 3 { // bbolt frees pages in later transactions
		must(s.client.Put(t.Context(), "/guest/a", ""))
		data.ForceCommit()
	}
	var space unix.Statfs_t
	must(nil, unix.Statfs(disk, &space))
	taken := int64(space.Blocks-space.Bfree) * space.Bsize
	must(nil, unix.Mount("", disk, "", unix.MS_REMOUNT, fmt.Sprint("size=", taken+2<<20)))
	if err := s.defragIfNeeded(t.Context()); err == nil || errors.Is(err, unix.ENOSPC) ||
		!strings.Contains(err.Error(), "free disk space") {
		t.Errorf("with 2 MiB free: %v", err)
	}
	must(nil, unix.Mount("", disk, "", unix.MS_REMOUNT, "size=256m"))
	if err := s.defragIfNeeded(t.Context()); err != nil || data.Size() > 8<<20 {
		t.Errorf("the database has %d bytes: %v", data.Size(), err)
	}
}
