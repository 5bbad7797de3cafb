package linux

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"

	"github.com/prometheus/procfs"
)

// Resident returns the resident memory of this process in bytes.
func (m Machine) Resident() (int64, error) { return m.ResidentOf(os.Getpid()) }

// ResidentOf returns the resident memory of a process in bytes.
func (m Machine) ResidentOf(pid int) (int64, error) {
	process, err := m.process(pid)
	if err != nil {
		return 0, err
	}
	status, err := process.NewStatus()
	if err != nil {
		return 0, fmt.Errorf("cannot read the status of process %d: %w", pid, err)
	}
	return int64(status.VmRSS), nil
}

func (m Machine) process(pid int) (process procfs.Proc, err error) {
	proc, err := procfs.NewFS(m.path("proc"))
	if err == nil {
		process, err = proc.Proc(pid)
	}
	if err != nil {
		return process, fmt.Errorf("cannot find process %d: %w", pid, err)
	}
	return process, nil
}

// MemoryInfo is the machine's memory in bytes (proc_meminfo(5)).
type MemoryInfo struct {
	Total     int64
	Available int64 // memory available to programs, including reclaimable caches
	HugePages int64 // reserved for huge pages of all sizes
}

// MemoryInfo reads /proc/meminfo.
func (m Machine) MemoryInfo() (MemoryInfo, error) {
	var info procfs.Meminfo
	proc, err := procfs.NewFS(m.path("proc"))
	if err == nil {
		info, err = proc.Meminfo()
	}
	if err != nil {
		return MemoryInfo{}, fmt.Errorf("cannot read memory usage: %w", err)
	}
	if info.MemTotalBytes == nil || info.MemAvailableBytes == nil {
		return MemoryInfo{}, errors.New("cannot read memory usage: MemTotal or MemAvailable is missing")
	}
	out := MemoryInfo{Total: int64(*info.MemTotalBytes), Available: int64(*info.MemAvailableBytes)}
	if info.HugetlbBytes != nil {
		out.HugePages = int64(*info.HugetlbBytes)
	}
	return out, nil
}

// Memory returns the total memory of the machine in bytes.
func (m Machine) Memory() (int64, error) {
	info, err := m.MemoryInfo()
	return info.Total, err
}

// MemoryUsed returns the memory in bytes that is unavailable to programs. Reclaimable caches do not count.
func (m Machine) MemoryUsed() (int64, error) {
	info, err := m.MemoryInfo()
	return info.Total - info.Available, err
}

// BootTimes holds systemd's boot timestamps in milliseconds (org.freedesktop.systemd1(5)). Firmware and Loader count
// back from the kernel's start, and the others forward from it. 0 means unknown or not reached yet.
type BootTimes struct {
	Firmware, Loader, Userspace, Finish int64
}

// BootTimes reads the boot timestamps from systemd.
func (m Machine) BootTimes(ctx context.Context) (t BootTimes, err error) {
	conn, err := bus(ctx)
	if err != nil {
		return t, err
	}
	defer conn.Close()
	for name, field := range map[string]*int64{
		"Firmware": &t.Firmware, "Loader": &t.Loader, "Userspace": &t.Userspace, "Finish": &t.Finish,
	} {
		value, err := conn.GetManagerProperty(name + "TimestampMonotonic")
		if err != nil {
			return t, fmt.Errorf("cannot read boot times from systemd: %w", err)
		}
		*field, err = microseconds(value)
		if err != nil {
			return t, fmt.Errorf("cannot read boot times from systemd: %w", err)
		}
		*field /= 1000
	}
	return t, nil
}

// microseconds parses a 64-bit number in D-Bus text format, such as "@t 123".
func microseconds(value string) (int64, error) {
	return strconv.ParseInt(strings.TrimPrefix(value, "@t "), 10, 64)
}
