package lab

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"
)

func TestDiskFaultsOfContainer(t *testing.T) {
	if _, err := exec.LookPath("mkfs.ext4"); err != nil || os.Geteuid() != 0 || !exists(loopControl) {
		t.Skip("needs root, loop devices and mkfs.ext4")
	}
	m := &Machine{dir: t.TempDir(), Spec: Spec{Kind: Container, DiskFaults: true, Disk: 8 << 20, Disks: []int64{4096}}}
	must(t, os.Mkdir(m.statePath(), 0o755))
	if _, err := m.media()[0].open(); !errors.Is(err, errNotMounted) {
		t.Fatalf("a plain directory counts as a medium: %v", err)
	}
	t.Cleanup(func() { must(t, m.releaseState()) })
	must(t, m.eachMedium(medium.mount))
	for n, file := range []string{filepath.Join(m.statePath(), "file"), m.DataPath(0)} {
		written := make(chan error, 1)
		must(t, m.SetDiskFault(t.Context(), n, DiskStalls))
		go func() { written <- os.WriteFile(file, []byte("kept"), 0o600) }()
		if err := m.media()[n].ioctl(ioctlFreeze); !errors.Is(err, syscall.EBUSY) || exists(file) {
			t.Errorf("disk %d does not stall: %v", n, err)
		}
		must(t, m.eachMedium(medium.thaw))
		must(t, errors.Join(<-written, m.SetDiskFault(t.Context(), n, DiskFails)))
		if _, err := os.ReadFile(file); !errors.Is(err, syscall.EIO) {
			t.Errorf("disk %d does not fail: %v", n, err)
		}
		must(t, m.SetDiskFault(t.Context(), n, DiskWorks))
		if b, err := os.ReadFile(file); string(b) != "kept" {
			t.Errorf("disk %d has %q after its repair: %v", n, b, err)
		}
	}
}

// query runs a command of QEMU's monitor, and decodes the response.
func query[T any](t *testing.T, m *Machine, command string, arguments any) (out T) {
	t.Helper()
	q, err := dialQMP(t.Context(), m.controlPath())
	must(t, err)
	defer q.close()
	response, err := q.execute(command, arguments)
	must(t, errors.Join(err, json.Unmarshal(response, &out)))
	return out
}

// TestFaultsOfVM writes to the disks of a VM through its monitor, while a boot delay keeps its CPU stopped.
func TestFaultsOfVM(t *testing.T) {
	emulator, err := FindEmulator()
	if err != nil || os.Geteuid() != 0 {
		t.Skip("needs root and QEMU")
	}
	l, err := Up(t.Context(), Config{Name: "tdf", Dir: t.TempDir() + "/lab"})
	must(t, err)
	t.Cleanup(func() { must(t, l.Down()) })
	l.emulator = emulator
	l.accel = tcg
	l.firmware, err = findFirmware()
	must(t, err)
	m, err := l.Add(Spec{Name: "m1", Memory: 64 << 20, Disk: 1 << 20, Disks: []int64{1 << 20}})
	must(t, err)
	must(t, errors.Join(m.SetBootDelay(time.Hour), m.PowerOn(t.Context())))
	if query[struct{ Running bool }](t, m, "query-status", nil).Running {
		t.Fatal("the VM does not wait")
	}
	devices := query[[]struct{ Qdev string }](t, m, "query-block", nil)[2:] // after the firmware's
	for round := range 4 {
		n := round % 2
		mark := byte(round + 1)
		write := func(command string, offset int) {
			line := fmt.Sprintf(`qemu-io -d %s "%s -P %d %d 4k"`, devices[n].Qdev, command, mark, offset)
			query[string](t, m, "human-monitor-command", map[string]string{"command-line": line})
		}
		set := func(fault DiskFault) { must(t, m.SetDiskFault(t.Context(), n, fault)) }
		expect := func(written bool) {
			t.Helper()
			b, err := os.ReadFile([]string{m.DiskPath(), m.DataPath(0)}[n])
			must(t, err)
			if (b[0] == mark) != written {
				t.Fatalf("round %d: written is %t", round, !written)
			}
		}
		set(DiskFails)
		write("write", 0)
		expect(false)
		set(DiskStalls)
		write("aio_write", 4096) // it may pass
		write("aio_write", 0)
		write("aio_write", 8192)
		expect(false)
		set(DiskWorks)
		expect(true)
	}
}
