package linux

import (
	"context"
	"fmt"
	"os"
	"strconv"
	"strings"
)

// Resident returns the resident memory of this process in bytes.
func (m Machine) Resident() (int64, error) {
	return m.kilobytes("proc/self/status", "VmRSS")
}

// ResidentOf returns the resident memory of a process in bytes.
func (m Machine) ResidentOf(process int) (int64, error) {
	return m.kilobytes("proc/"+strconv.Itoa(process)+"/status", "VmRSS")
}

// Memory returns the memory of the machine in bytes.
func (m Machine) Memory() (int64, error) { return m.kilobytes("proc/meminfo", "MemTotal") }

// MemoryUsed returns the memory in bytes that is unavailable to programs. Reclaimable caches do not count.
func (m Machine) MemoryUsed() (int64, error) {
	total, err := m.Memory()
	if err != nil {
		return 0, err
	}
	available, err := m.kilobytes("proc/meminfo", "MemAvailable")
	return total - available, err
}

// kilobytes reads "NAME: N kB" from a file of proc(5).
func (m Machine) kilobytes(file, name string) (int64, error) {
	b, err := os.ReadFile(m.path(file))
	if err != nil {
		return 0, fmt.Errorf("cannot read %s: %w", name, err)
	}
	for line := range strings.Lines(string(b)) {
		fields := strings.Fields(line)
		if len(fields) == 3 && fields[0] == name+":" && fields[2] == "kB" {
			n, err := strconv.ParseInt(fields[1], 10, 64)
			return n << 10, err
		}
	}
	return 0, fmt.Errorf("cannot read %s: /%s does not tell", name, file)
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
		if *field, err = microseconds(value); err != nil {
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
