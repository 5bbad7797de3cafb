package boot_test

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"roost/updater/boot"
)

// TestBusyMount leaves a file system mounted with an open file. The next use must not check a mounted partition.
func TestBusyMount(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	p := &boot.Partition{Device: "/dev/zero", Dir: t.TempDir()}
	if err := unix.Mount("esp", p.Dir, "tmpfs", 0, ""); err != nil {
		t.Fatal(err)
	}
	defer unix.Unmount(p.Dir, unix.MNT_DETACH)
	held, err := os.Create(filepath.Join(p.Dir, "held"))
	if err != nil {
		t.Fatal(err)
	}
	time.AfterFunc(100*time.Millisecond, func() { held.Close() })
	if err := p.Use(t.Context(), nil); !errors.Is(err, boot.ErrUnformatted) {
		t.Errorf("got %v, want the result of the check", err)
	}
	if _, err := os.Stat(held.Name()); err == nil {
		t.Error("the partition is still mounted")
	}
}
