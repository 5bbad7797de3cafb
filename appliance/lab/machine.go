package lab

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"roost/appliance/linux"
)

// Kind is the type of a machine.
type Kind string

// The kinds of machine.
const (
	VirtualMachine Kind = "vm"        // QEMU, with firmware, kernel and disk
	Container      Kind = "container" // a release's systemd on the host's kernel
)

// Spec describes a machine. Zero values select defaults. Containers use Name, Kind, Disk (only as the reported size),
// Disks, Medium, DiskFaults and Root; VMs use everything but the last two.
type Spec struct {
	Name     string `json:"name"`
	Kind     Kind   `json:"kind"`            // VirtualMachine (default) or Container
	Memory   int64  `json:"memory"`          // bytes; default 2 GiB
	CPUs     int    `json:"cpus"`            // default 1, see defaultCPUs
	Disk     int64  `json:"disk"`            // bytes of the (sparse) disk; default 32 GiB; negative means none
	DiskKind string `json:"diskKind"`        // virtio (default), nvme, sata, usb, sd
	NIC      string `json:"nic"`             // virtio-net-pci (default), e1000e (which OVMF cannot boot from)
	WriteLog bool   `json:"writeLog"`        // the disk can be recorded, see Machine.Record; virtio only
	Image    string `json:"image,omitempty"` // raw disk image to start from instead of an empty disk
	Vars     string `json:"vars,omitempty"`  // variable store of UEFI firmware to start from, keys included
	// Threads is the number of a VM's CPUs that share a core; default 1. It cannot be combined with Slots.
	Threads int `json:"threads,omitempty"`
	// ReadFrom is the UUID of the partition that the firmware reports as the source of the UKI. It is for disks that
	// OVMF has no driver for, such as SD cards: the UKI itself is loaded from elsewhere.
	ReadFrom string `json:"readFrom,omitempty"`
	// Architecture of a VM: empty for amd64, or [Arm64].
	Architecture string `json:"architecture,omitempty"`
	TPM          bool   `json:"tpm,omitempty"` // the VM has a TPM 2.0, which swtpm emulates
	// legacy firmware instead of UEFI, for machines that only discovery supports
	BIOS bool `json:"bios,omitempty"`
	// HTTPBoot disables PXE in the firmware, which then uses UEFI HTTP boot.
	HTTPBoot bool `json:"httpBoot,omitempty"`

	// Medium is an ISO image in a read-only drive. A container runs its release, and reads it until it is installed.
	Medium     string `json:"medium,omitempty"`
	MediumKind string `json:"mediumKind,omitempty"` // [USBStick] (default), [USBCD] or [SATACD]
	// MediumDelay hides a USB drive for this time after the initrd starts, as a BMC does after a USB reset.
	MediumDelay time.Duration `json:"mediumDelay,omitempty"`
	// MediumFirst resets the boot order at each start, as hypervisors do: the medium, then the disk.
	MediumFirst bool `json:"mediumFirst,omitempty"`
	Screen      bool `json:"screen,omitempty"` // the VM has a display, for [Machine.Screenshot]

	CDROM string    `json:"cdrom,omitempty"` // stored by release 0.3; it becomes a Medium of the kind [SATACD]
	Clock time.Time `json:"clock,omitzero"`  // time of a VM's RTC at each power-on; the default is the present

	Root Root `json:"root"` // root that a container runs, from Lab.Unpack
	// size in bytes of each data disk; those of a VM are virtio disks with the serial NAME-diskN
	Disks []int64 `json:"disks,omitempty"`
	// DiskFaults gives each disk of a container its own file system, for [Machine.SetDiskFault].
	DiskFaults bool `json:"diskFaults,omitempty"`
	// number of extra, unconfigured NICs: eth1 and up on the same network for a container, unconnected for a VM
	ExtraNICs int `json:"cards,omitempty"`
	// ExtraBridge is [SecondBridge] or an existing bridge, for the extra NICs instead. With the latter, all NICs of a
	// VM suit a switch in user space: they report a speed, which LACP needs, and offload nothing.
	ExtraBridge string `json:"extraBridge,omitempty"`
	// Slots are QEMU devices, such as igb or edu, each behind its own PCIe root port. They are on a second NUMA node,
	// which has half of the memory and, if there are several, the last CPU. NICs among them are unconnected.
	Slots []string `json:"slots,omitempty"`
	IOMMU bool     `json:"iommu,omitempty"` // the VM has an Intel IOMMU, for vfio
	// ChipsetWatchdog omits the VM's watchdog card, so that it uses the TCO timer of q35, like a guest of Proxmox.
	ChipsetWatchdog bool `json:"chipsetWatchdog,omitempty"`
	// TimeFactor slows all clocks of an emulated VM by this factor, so that its timeouts suit its speed. Its time of
	// day falls behind until it is powered off, so it must be the only host of its site. KVM ignores the factor.
	TimeFactor int `json:"timeFactor,omitempty"`
}

// defaultCPUs is 1 because OVMF sometimes hangs at ExitBootServices with a second CPU, more often on a busy host: it
// waits forever for a CPU that was in SMM when it was called (edk2 issue 10293). Under emulation, a second CPU can
// also execute an instruction that the kernel is patching, which causes a panic.
const defaultCPUs = 1

func (s Spec) withDefaults() Spec {
	if s.Kind == "" {
		s.Kind = VirtualMachine
	}
	if s.Memory == 0 {
		s.Memory = 2 << 30
	}
	if s.CPUs == 0 {
		s.CPUs = defaultCPUs
	}
	if s.Disk == 0 {
		s.Disk = 32 << 30
	}
	if s.DiskKind == "" {
		s.DiskKind = "virtio"
	}
	if s.CDROM != "" {
		s.Medium = s.CDROM
		s.MediumKind = SATACD
		s.CDROM = ""
	}
	if s.Medium != "" && s.MediumKind == "" {
		s.MediumKind = USBStick
	}
	if s.NIC == "" {
		s.NIC = "virtio-net-pci"
	}
	return s
}

// Machine is one machine of a lab.
type Machine struct {
	Spec
	lab *Lab
	dir string
}

// Paths of a machine's files.
func (m *Machine) DiskPath() string    { return filepath.Join(m.dir, "disk.raw") }
func (m *Machine) ConsoleLog() string  { return filepath.Join(m.dir, "console.log") }
func (m *Machine) EmulatorLog() string { return filepath.Join(m.dir, "qemu.log") }
func (m *Machine) varsPath() string    { return filepath.Join(m.dir, "vars.fd") }
func (m *Machine) consolePath() string { return filepath.Join(m.dir, "console.sock") }
func (m *Machine) controlPath() string { return filepath.Join(m.dir, "control.sock") }
func (m *Machine) pidPath() string     { return filepath.Join(m.dir, "pid") }

// DataPath returns the file of the data disk with index n in Spec.Disks.
func (m *Machine) DataPath(n int) string {
	if m.Kind == Container && m.DiskFaults {
		return filepath.Join(m.dir, fmt.Sprint("disk", n+1), "disk.raw")
	}
	return filepath.Join(m.dir, fmt.Sprintf("disk%d.raw", n+1))
}

// DataID returns the stable name, inside the machine, of the data disk with index n in Spec.Disks.
func (m *Machine) DataID(n int) string {
	if m.Kind == Container {
		return "/dev/disk/by-id/" + m.diskName(n)
	}
	return fmt.Sprintf("/dev/disk/by-id/virtio-%s-disk%d", m.Name, n+1)
}

// portName is the machine's port on the bridge.
func (m *Machine) portName() string {
	if m.Kind == Container {
		return "veth-" + m.Name
	}
	return "tap-" + m.Name
}

// MAC is the machine's hardware address: locally administered, derived from the names of lab and machine.
func (m *Machine) MAC() string { return macOf(m.lab.name + "/" + m.Name) }

// ExtraMAC returns the MAC address of the n-th extra NIC.
func (m *Machine) ExtraMAC(n int) string {
	return macOf(fmt.Sprintf("%s/%s/%d", m.lab.name, m.Name, n))
}

func macOf(name string) string {
	sum := sha256.Sum256([]byte(name))
	return net.HardwareAddr{0x52, 0x54, 0x00, sum[0], sum[1], sum[2]}.String()
}

// UUID is the machine's SMBIOS UUID.
func (m *Machine) UUID() string {
	sum := sha256.Sum256([]byte("uuid/" + m.lab.name + "/" + m.Name))
	sum[6] = sum[6]&0x0f | 0x40
	sum[8] = sum[8]&0x3f | 0x80
	return fmt.Sprintf("%x-%x-%x-%x-%x", sum[:4], sum[4:6], sum[6:8], sum[8:10], sum[10:16])
}

// backend creates and controls a machine of one kind.
type backend interface {
	create() error
	start(context.Context) error
	stop(pid int) error
	reset(context.Context) error
	shutdown(context.Context) error
	cleanUp() error // removes leftovers of a crash; the machine is off
}

func (m *Machine) backend() backend {
	if m.Kind == Container {
		return container{m}
	}
	return vm{m}
}

// create creates the machine's files, and keeps existing ones.
func (m *Machine) create() error {
	if diskDevices[m.DiskKind] == "" {
		return fmt.Errorf("cannot create machine %s: unknown disk kind %q", m.Name, m.DiskKind)
	}
	if err := m.checkMedium(); err != nil {
		return fmt.Errorf("cannot create machine %s: %w", m.Name, err)
	}
	if m.WriteLog && (m.Kind == Container || m.DiskKind != "virtio") {
		return fmt.Errorf("cannot create machine %s: only a virtio disk can be recorded", m.Name)
	}
	if err := os.MkdirAll(m.dir, 0o700); err != nil {
		return fmt.Errorf("cannot create machine %s: %v", m.Name, err)
	}
	if m.ExtraBridge == SecondBridge {
		if err := m.lab.network.do(func() error { return addBridge(SecondBridge, SecondGateway) }); err != nil {
			return err
		}
	}
	return m.backend().create()
}

// PowerOn starts the machine; a running machine is left alone.
func (m *Machine) PowerOn(ctx context.Context) error {
	if m.Running() {
		return nil
	}
	return m.backend().start(ctx)
}

// Running reports whether the machine's process exists.
func (m *Machine) Running() bool {
	pid := m.pid()
	return pid > 0 && syscall.Kill(pid, 0) == nil
}

func (m *Machine) pid() int { return readPID(m.pidPath(), m.dir) }

// CPUTime returns the time that the emulator of a running VM has used. Unlike the elapsed time, it depends little on
// the other load of this computer.
func (m *Machine) CPUTime() (time.Duration, error) {
	var used unix.Timespec
	err := unix.ClockGettime(int32(^m.pid()<<3|2), &used) // see clock_getcpuclockid(3)
	return time.Duration(used.Nano()), err
}

// PowerOff cuts the power without a shutdown, and waits until the machine's process has exited.
func (m *Machine) PowerOff() error {
	if pid := m.pid(); pid != 0 {
		if err := m.backend().stop(pid); err != nil {
			return fmt.Errorf("cannot power off %s: %v", m.Name, err)
		}
	}
	if err := m.backend().cleanUp(); err != nil {
		return fmt.Errorf("cannot power off %s: %v", m.Name, err)
	}
	return os.RemoveAll(m.pidPath())
}

// Remove powers the machine off and removes it from the lab with its disk.
func (m *Machine) Remove() error {
	if err := errors.Join(m.stopBMC(), m.PowerOff()); err != nil {
		return err
	}
	if err := errors.Join(m.releaseState(), m.lab.network.unplug(m.portName())); err != nil {
		return err
	}
	if err := os.RemoveAll(m.dir); err != nil {
		return fmt.Errorf("cannot remove machine %s: %v", m.Name, err)
	}
	return nil
}

// terminate sends a signal to a process, and waits until it has exited.
func terminate(pid int, signal syscall.Signal) error {
	fd, err := pidfdOpen(pid)
	if errors.Is(err, syscall.ESRCH) {
		return nil
	}
	if err != nil {
		return err
	}
	defer fd.Close()
	if err := syscall.Kill(pid, signal); err != nil && !errors.Is(err, syscall.ESRCH) {
		return err
	}
	return awaitExit(fd, 10*time.Second)
}

// Reset presses the reset button.
func (m *Machine) Reset(ctx context.Context) error { return m.backend().reset(ctx) }

// Shutdown presses the power button: the operating system is asked to shut down.
func (m *Machine) Shutdown(ctx context.Context) error { return m.backend().shutdown(ctx) }

func lastLine(b []byte) string {
	lines := strings.Split(strings.TrimSpace(string(b)), "\n")
	return lines[len(lines)-1]
}

// SetCable connects or disconnects the machine's first NIC.
func (m *Machine) SetCable(in bool) error { return m.lab.network.setLink(m.portName(), in) }

// Console connects a terminal to the serial console until ctx ends, in is closed, or the machine powers off.
func (m *Machine) Console(ctx context.Context, in io.Reader, out io.Writer) error {
	conn, err := net.Dial("unix", m.consolePath())
	if err != nil {
		return fmt.Errorf("cannot connect to the console of %s: %v; is the machine on?", m.Name, err)
	}
	defer conn.Close()
	stop := context.AfterFunc(ctx, func() { conn.Close() })
	defer stop()
	go func() {
		if _, err := io.Copy(conn, in); err == nil {
			conn.Close() // end of input: detach
		}
	}()
	_, err = io.Copy(out, conn)
	if ctx.Err() != nil || errors.Is(err, net.ErrClosed) {
		return nil
	}
	return err
}

// Screenshot writes the display of a running VM with Spec.Screen to a PNG file with an absolute path.
func (m *Machine) Screenshot(ctx context.Context, path string) error {
	return vm{m}.control(ctx, qmpCommand{"screendump", map[string]any{"filename": path, "format": "png"}})
}

func (m *Machine) save() error {
	b, err := json.MarshalIndent(m.Spec, "", "  ")
	if err != nil {
		return err
	}
	path := filepath.Join(m.dir, "machine.json") // replaced atomically, because a container reads it at each boot
	return linux.Replace(path, append(b, '\n'), 0o600)
}
