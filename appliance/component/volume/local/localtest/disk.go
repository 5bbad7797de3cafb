// Package localtest provides a state partition for tests of local volumes.
package localtest

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

// Disk is an ext4 file system in a sparse file, with room for about 300 MiB of local volumes.
type Disk struct {
	Dir string // mount point

	t     *testing.T
	image string
}

// Mount mounts a new disk at dir until the test ends.
func Mount(t *testing.T, dir string) *Disk {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("needs root, to make block devices and mount them")
	}
	d := &Disk{Dir: dir, t: t, image: filepath.Join(t.TempDir(), "disk")}
	d.run("mkdir", "-p", dir)
	d.run("mkfs.ext4", "-q", "-m", "0", "-N", "1024", "-J", "size=4", d.image, "2400M")
	d.run("mount", "-o", "loop", d.image, dir)
	t.Cleanup(func() { d.run("umount", "--lazy", dir) })
	return d
}

func (d *Disk) run(program string, args ...string) {
	d.t.Helper()
	if out, err := exec.Command(program, args...).CombinedOutput(); err != nil {
		d.t.Fatalf("%s %q: %v: %s", program, args, err, out)
	}
}

// Fill takes all free space.
func (d *Disk) Fill() {
	d.t.Helper()
	f, err := os.CreateTemp(d.Dir, "filler")
	if err != nil {
		d.t.Fatal(err)
	}
	defer f.Close()
	if err := unix.Fallocate(int(f.Fd()), 0, 0, 4<<30); err != unix.ENOSPC {
		d.t.Fatalf("cannot fill the disk: %v", err)
	}
}

// Snapshot mounts a copy of the disk as a power cut would leave it now: without the data in any page cache above it.
func (d *Disk) Snapshot() *Disk {
	d.t.Helper()
	c := &Disk{Dir: d.t.TempDir(), t: d.t, image: filepath.Join(d.t.TempDir(), "disk")}
	c.run("cp", "--sparse=always", d.image, c.image)
	c.run("mount", "-o", "loop", c.image, c.Dir)
	d.t.Cleanup(func() { c.run("umount", "--lazy", c.Dir) })
	return c
}
