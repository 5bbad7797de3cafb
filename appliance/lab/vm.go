package lab

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"syscall"
)

// vm is a machine that runs in QEMU, with real firmware, its own kernel and a disk.
type vm struct{ *Machine }

// create creates the machine's files, and keeps existing ones.
func (m vm) create() error {
	if err := m.lab.prepare(context.Background()); err != nil {
		return err
	}
	if err := m.createVars(); err != nil {
		return err
	}
	if m.Disk > 0 {
		if err := m.createDisk(); err != nil {
			return err
		}
	}
	if err := m.createDisks(); err != nil {
		return err
	}
	for n := 1; n <= m.ExtraNICs && m.ExtraBridge != ""; n++ {
		if err := m.lab.network.tap(m.ExtraBridge, m.nicPort(n)); err != nil {
			return err
		}
	}
	return m.lab.network.tap(Bridge, m.portName())
}

func (m vm) createVars() error {
	if _, err := os.Stat(m.varsPath()); err == nil || m.BIOS {
		return nil
	}
	p, err := m.platform()
	if err != nil {
		return err
	}
	template, err := p.firmware.emptyVars()
	if m.Vars != "" {
		template, err = os.ReadFile(m.Vars)
	}
	if err != nil {
		return fmt.Errorf("cannot read the firmware's variable store: %v", err)
	}
	var vars []variable
	if k := m.lab.SecureBoot; k != nil && m.Vars == "" {
		vars = enrolled(k.PK, k.KEK, k.DB)
	}
	if m.ReadFrom != "" {
		vars = append(vars, readFrom(m.ReadFrom))
	}
	if len(vars) > 0 {
		template, err = addVariables(template, vars)
		if err != nil {
			return err
		}
	}
	if err := os.WriteFile(m.varsPath(), template, 0o600); err != nil {
		return fmt.Errorf("cannot write the variable store of %s: %v", m.Name, err)
	}
	return nil
}

func (m vm) createDisk() error {
	if _, err := os.Stat(m.DiskPath()); err == nil {
		return nil
	}
	if m.Image != "" {
		if err := copySparse(context.Background(), m.Image, m.DiskPath()); err != nil {
			return fmt.Errorf("cannot create machine %s: %w", m.Name, err)
		}
	}
	f, err := os.OpenFile(m.DiskPath(), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return fmt.Errorf("cannot create the disk of %s: %v", m.Name, err)
	}
	defer f.Close()
	if info, err := f.Stat(); err == nil && info.Size() >= m.Disk {
		return nil
	}
	if err := f.Truncate(m.Disk); err != nil {
		return fmt.Errorf("cannot size the disk of %s: %v", m.Name, err)
	}
	return nil
}

func (m vm) start(ctx context.Context) error {
	if m.bootDelay() > 0 {
		return m.startDelayed(ctx)
	}
	return m.launch(ctx)
}

// launch starts QEMU with additional arguments.
func (m vm) launch(ctx context.Context, more ...string) error {
	if err := m.lab.prepare(ctx); err != nil {
		return err
	}
	p, err := m.platform()
	if err != nil {
		return err
	}
	clock, err := m.slowClock()
	if err != nil {
		return err
	}
	log, err := os.OpenFile(m.EmulatorLog(), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return fmt.Errorf("cannot power on %s: %v", m.Name, err)
	}
	defer log.Close()
	tpm, err := m.startTPM(ctx)
	if err != nil {
		return err
	}
	err = m.lab.network.do(func() error {
		cmd := exec.CommandContext(ctx, p.emulator, slices.Concat(m.arguments(p), tpm, more)...)
		cmd.Env = append(os.Environ(), clock...)
		cmd.Stdout = log
		cmd.Stderr = log
		cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
		return cmd.Run() // with -daemonize, returns when the sockets exist
	})
	if err != nil {
		tail, _ := os.ReadFile(log.Name())
		return fmt.Errorf("cannot power on %s: %v: %s", m.Name, err, lastLine(tail))
	}
	return m.startMediumDelay()
}

// arguments returns QEMU's command line. By default it sets no bootindex, which would rewrite BootOrder at every
// start. The NIC has no option ROM, because QEMU's iPXE would hide the firmware's own PXE client.
func (m vm) arguments(p platform) []string {
	var a []string
	if m.IOMMU { // it must precede all other devices
		a = append(a, "-machine", "kernel-irqchip=split",
			"-device", "intel-iommu,intremap=on,caching-mode=on,aw-bits=48")
	}
	if m.ChipsetWatchdog {
		a = append(a, "-global", "ICH9-LPC.noreboot=false") // the default since QEMU 8.0
	} else {
		a = append(a, "-device", "i6300esb")
	}
	a = append(a,
		"-name", m.lab.name+"-"+m.Name, "-uuid", m.UUID(),
		"-smp", strconv.Itoa(m.CPUs), "-m", strconv.FormatInt(m.Memory>>20, 10),
		"-nodefaults", "-display", "none", "-vga", "none", "-daemonize", "-pidfile", m.pidPath(),
		"-D", m.EmulatorLog(), // a daemon would otherwise discard its errors
		"-smbios", "type=1,manufacturer=Roost,product=Lab,serial="+m.lab.name+"-"+m.Name,
		"-chardev", "socket,id=serial,path="+m.consolePath()+",server=on,wait=off,logfile="+m.ConsoleLog()+
			",logappend=on", "-serial", "chardev:serial",
		"-qmp", "unix:"+m.controlPath()+",server=on,wait=off",
		"-action", "watchdog=reset",
		"-object", "rng-random,id=rng,filename=/dev/urandom", "-device", "virtio-rng-pci,rng=rng",
	)
	a = append(a, m.connected(m.NIC+",id=card0,mac="+m.MAC()+m.romFile(), m.portName())...)
	a = append(a, p.args...)
	if !m.BIOS {
		a = append(a,
			"-drive", "if=pflash,format=raw,unit=0,readonly=on,file="+p.firmware.code,
			"-drive", "if=pflash,format=raw,unit=1,file="+m.varsPath())
	}
	if !m.Clock.IsZero() {
		a = append(a, "-rtc", "base="+m.Clock.UTC().Format("2006-01-02T15:04:05"))
	}
	if m.HTTPBoot {
		a = append(a, "-fw_cfg", "name=opt/org.tianocore/IPv4PXESupport,string=n",
			"-fw_cfg", "name=opt/org.tianocore/IPv6PXESupport,string=n")
	}
	if m.Screen {
		a = append(a, "-device", "VGA"+m.romFile())
	}
	if m.Disk > 0 {
		a = append(a, m.diskArguments()...)
	}
	for n := range m.Disks {
		a = append(a, "-blockdev", fmt.Sprintf("driver=file,filename=%s,aio=threads,discard=unmap,node-name=file%d",
			m.DataPath(n), n+1),
			"-blockdev", fmt.Sprintf("driver=raw,file=file%d,discard=unmap,node-name=data%[1]d", n+1),
			"-device", fmt.Sprintf("virtio-blk-pci,drive=data%d,serial=%s-disk%d", n+1, m.Name, n+1))
	}
	for n := 1; n <= m.ExtraNICs; n++ {
		nic := fmt.Sprintf("virtio-net-pci,id=card%d,mac=%s,romfile=", n, m.ExtraMAC(n))
		if m.ExtraBridge == "" {
			a = append(a, "-device", nic)
		} else {
			a = append(a, m.connected(nic, m.nicPort(n))...)
		}
	}
	return slices.Concat(a, m.driveArguments(), m.slotArguments(), m.threadArguments())
}

// threadArguments returns the arguments for SMT. An AMD CPU reports its threads through the topology extensions, which
// TCG does not have.
func (m vm) threadArguments() []string {
	if m.Threads <= 1 {
		return nil
	}
	property := "topoext=on"
	if m.lab.accel.name == tcg.name {
		property = "vendor=GenuineIntel"
	}
	return []string{"-smp", fmt.Sprint("threads=", m.Threads), "-global", "x86_64-cpu." + property}
}

// slotArguments returns the arguments for the second NUMA node and its devices. A device has the node of its expander
// bridge. Each root port reserves room for the BARs of virtual functions, which the firmware does not assign.
func (m vm) slotArguments() (a []string) {
	if len(m.Slots) == 0 {
		return nil
	}
	cpus := []string{fmt.Sprint(",cpus=0-", max(m.CPUs-2, 0)), ""}
	if m.CPUs > 1 {
		cpus[1] = fmt.Sprint(",cpus=", m.CPUs-1)
	}
	for node := range cpus {
		a = append(a, "-object", fmt.Sprintf("memory-backend-ram,id=ram%d,size=%d", node, m.Memory/2),
			"-numa", fmt.Sprintf("node,nodeid=%d,memdev=ram%[1]d%s", node, cpus[node]))
	}
	a = append(a, "-smp", fmt.Sprintf("%d,sockets=%[1]d", m.CPUs), // a socket must not span nodes
		"-device", "pxb-pcie,id=expander,bus=pcie.0,bus_nr=128,numa_node=1")
	for n, device := range m.Slots {
		a = append(a,
			"-device", fmt.Sprintf("pcie-root-port,id=slot%d,bus=expander,chassis=%d,pref64-reserve=16M", n, n+1),
			"-device", fmt.Sprintf("%s,bus=slot%d,romfile=", device, n))
	}
	return a
}

// connected returns the arguments for a NIC on a tap device.
func (m vm) connected(nic, port string) []string {
	tap := "tap,id=" + port + ",ifname=" + port + ",script=no,downscript=no"
	if m.ExtraBridge != "" && m.ExtraBridge != SecondBridge {
		tap += ",vnet_hdr=off"
		nic += ",speed=1000,duplex=full"
	}
	return []string{"-netdev", tap, "-device", nic + ",netdev=" + port}
}

// romFile disables the option ROM for UEFI machines. A BIOS machine needs it for network boot.
func (m vm) romFile() string {
	if m.BIOS {
		return ""
	}
	return ",romfile="
}

// diskDevices are QEMU's devices for the kinds of disks.
var diskDevices = map[string]string{
	"virtio": "virtio-blk-pci",
	"nvme":   "nvme",
	"sata":   "ide-hd",
	"usb":    "usb-storage",
	"sd":     "sd-card",
}

// diskArguments names the nodes that Record reconnects: file below raw. A recordable machine differs in three ways.
// Write-zeroes is off, because QEMU 7.2 corrupts its log when one overlaps another write. Request merging is off,
// because the log driver fails writes of more than 1022 segments. And flushes do not reach the host's disk, because
// the log would count writes during a slow flush as flushed.
func (m vm) diskArguments() []string {
	file := "driver=file,filename=" + m.DiskPath() + ",aio=threads,discard=unmap,node-name=file"
	device := diskDevices[m.DiskKind] + ",drive=raw"
	if m.DiskKind != "sd" { // QEMU assigns the serial of an SD card
		device += ",serial=" + m.lab.name + "-" + m.Name + m.bootIndex(1)
	}
	if m.WriteLog {
		file += ",cache.no-flush=on"
		device += ",write-zeroes=off,request-merging=off"
	}
	a := []string{"-blockdev", file, "-blockdev", "driver=raw,file=file,node-name=raw,discard=unmap"}
	switch m.DiskKind {
	case "usb":
		device += ",removable=on" // as USB sticks report
		a = append(a, "-device", "qemu-xhci")
	case "sd":
		a = append(a, "-device", "sdhci-pci")
	case "nvme":
		// A multipath disk, as in servers: the kernel shows it along with its hidden paths.
		serial := m.lab.name + "-" + m.Name
		return append(
			a,
			"-device",
			"nvme-subsys,id=subsystem,nqn="+serial,
			"-device",
			"nvme,id=path0,subsys=subsystem,serial="+serial,
			"-device",
			"nvme,id=path1,subsys=subsystem,serial="+serial,
			"-device",
			"nvme-ns,drive=raw,bus=path0,nsid=1,shared=on"+m.bootIndex(1),
		)
	}
	return append(a, "-device", device)
}

// stop cuts the power.
func (m vm) stop(pid int) error { return terminate(pid, syscall.SIGKILL) }

func (m vm) reset(ctx context.Context) error { return m.control(ctx, qmpCommand{name: "system_reset"}) }

func (m vm) shutdown(ctx context.Context) error {
	return m.control(ctx, qmpCommand{name: "system_powerdown"})
}

func (m vm) cleanUp() error { return m.stopTPM() }

func (m vm) control(ctx context.Context, commands ...qmpCommand) error {
	q, err := dialQMP(ctx, m.controlPath())
	if err != nil {
		return err
	}
	defer q.close()
	return q.all(commands...)
}
