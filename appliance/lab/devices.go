package lab

import (
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"strings"

	"golang.org/x/sys/unix"
)

// globalSysctls returns the host-wide sysctls that Kubernetes writes at every start. The container gets a writable
// copy of each, which has no effect.
func globalSysctls() []string {
	return []string{"vm/overcommit_memory", "vm/panic_on_oom", "kernel/panic", "kernel/panic_on_oops",
		"kernel/keys/root_maxkeys", "kernel/keys/root_maxbytes"}
}

const secure = unix.MS_NOSUID | unix.MS_NODEV | unix.MS_NOEXEC

// mountKernel mounts procfs and sysfs so that the container can change its own network, but not the host.
func (g *guest) mountKernel() error {
	err := g.mountAll([]mount{
		{"proc", "proc", "proc", secure, ""},
		{g.in("proc/sys"), "proc/sys", "", unix.MS_BIND, ""},
		{g.in("proc/sys/net"), "proc/sys/net", "", unix.MS_BIND, ""},
		{"", "proc/sys", "", unix.MS_BIND | unix.MS_REMOUNT | unix.MS_RDONLY | secure, ""},
		{"sysfs", "sys", "sysfs", secure | unix.MS_RDONLY, ""},
	})
	if err != nil {
		return err
	}
	if exists(g.in("proc/sysrq-trigger")) {
		if err := unix.Mount("/dev/null", g.in("proc/sysrq-trigger"), "", unix.MS_BIND, ""); err != nil {
			return fmt.Errorf("cannot mask /proc/sysrq-trigger: %v", err)
		}
	}
	if exists(g.in("sys/firmware")) { // includes the host's EFI variables
		if err := unix.Mount("tmpfs", g.in("sys/firmware"), "tmpfs", secure|unix.MS_RDONLY, "size=0"); err != nil {
			return fmt.Errorf("cannot hide /sys/firmware: %v", err)
		}
	}
	if err := errors.Join(g.hideDisks(), g.disableBridgeNetfilter()); err != nil {
		return err
	}
	copies := map[string][]byte{"kernel/random/boot_id": bootID()}
	for _, name := range globalSysctls() {
		value, err := os.ReadFile(g.in("proc/sys/" + name))
		if err != nil {
			continue // this kernel has no such setting
		}
		copies[name] = value
	}
	for name, value := range copies {
		if err := g.maskSysctl(name, value); err != nil {
			return err
		}
	}
	return nil
}

// disableBridgeNetfilter makes the container's bridges behave like those of a host, which does not load br_netfilter.
// With that module, a bridge drops the packets that DNAT directs to another machine behind their ingress port.
func (g *guest) disableBridgeNetfilter() error {
	for _, tables := range []string{"iptables", "ip6tables", "arptables"} {
		err := os.WriteFile(g.in("proc/sys/net/bridge/bridge-nf-call-"+tables), []byte("0"), 0)
		if err != nil && !errors.Is(err, os.ErrNotExist) {
			return fmt.Errorf("cannot disable br_netfilter: %v", err)
		}
	}
	return nil
}

// bootID returns a random boot ID, by which programs detect a reboot.
func bootID() []byte {
	b := make([]byte, 16)
	rand.Read(b) // never fails
	b[6] = b[6]&0x0f | 0x40
	b[8] = b[8]&0x3f | 0x80
	return []byte(fmt.Sprintf("%x-%x-%x-%x-%x\n", b[:4], b[4:6], b[6:8], b[8:10], b[10:]))
}

// maskSysctl bind-mounts a regular file over a sysctl.
func (g *guest) maskSysctl(name string, value []byte) error {
	file := "run/roost/sysctl/" + name
	err := g.writeFile(file, string(value))
	if err == nil {
		err = unix.Mount(g.in(file), g.in("proc/sys/"+name), "", unix.MS_BIND, "")
	}
	if err != nil {
		return fmt.Errorf("cannot mask /proc/sys/%s: %v", name, err)
	}
	return nil
}

// hideDisks hides all block devices of the host except those of the container.
func (g *guest) hideDisks() error {
	for _, dir := range []string{"sys/block", "sys/class/block"} {
		links := map[string]string{}
		for _, name := range g.blockDevices() {
			target, err := os.Readlink(g.in(dir + "/" + name))
			if err != nil {
				return fmt.Errorf("cannot find block device %s: %v", name, err)
			}
			links[name] = target
		}
		if err := unix.Mount("tmpfs", g.in(dir), "tmpfs", secure, "mode=0755,size=64k"); err != nil {
			return fmt.Errorf("cannot hide /%s: %v", dir, err)
		}
		for name, target := range links {
			if err := os.Symlink(target, g.in(dir+"/"+name)); err != nil {
				return fmt.Errorf("cannot show block device %s: %v", name, err)
			}
		}
	}
	return nil
}

// blockDevices returns the kernel names of the container's block devices.
func (g *guest) blockDevices() (names []string) {
	for _, disk := range g.hardware.Disks {
		if name, ok := strings.CutPrefix(disk.Path, "/dev/"); ok {
			names = append(names, name)
		}
	}
	for _, n := range g.spares {
		names = append(names, fmt.Sprint("loop", n))
	}
	return names
}

// mountCgroup enters a cgroup namespace whose root is the container's cgroup.
func (g *guest) mountCgroup() error {
	if err := unix.Unshare(unix.CLONE_NEWCGROUP); err != nil {
		return fmt.Errorf("cannot create a cgroup namespace: %v", err)
	}
	return g.mountAll([]mount{{"cgroup2", "sys/fs/cgroup", "cgroup2", secure, ""}})
}

// ignoreKernelLog keeps journald from reading /dev/kmsg. That of systemd 262 exits if it cannot poll the device.
func (g *guest) ignoreKernelLog() error {
	if err := g.writeFile("run/systemd/journald.conf.d/lab.conf", "[Journal]\nReadKMsg=no\n"); err != nil {
		return fmt.Errorf("cannot adapt journald to the container: %v", err)
	}
	return nil
}

// makeDevices populates a private /dev. It has no /dev/kvm, so guests are emulated. /dev/kmsg is the null device,
// because the kernel log belongs to the host.
func (g *guest) makeDevices() error {
	if err := g.mountAll([]mount{{"tmpfs", "dev", "tmpfs", unix.MS_NOSUID, "mode=0755,size=4m"}}); err != nil {
		return err
	}
	for _, dir := range []string{"pts", "shm", "mqueue", "net", "disk/by-id"} {
		if err := os.MkdirAll(g.in("dev/"+dir), 0o755); err != nil {
			return err
		}
	}
	err := g.mountAll([]mount{
		{"devpts", "dev/pts", "devpts", unix.MS_NOSUID | unix.MS_NOEXEC, "newinstance,ptmxmode=0666,mode=0620,gid=5"},
		{"tmpfs", "dev/shm", "tmpfs", unix.MS_NOSUID | unix.MS_NODEV, "mode=1777"},
		{"mqueue", "dev/mqueue", "mqueue", secure, ""},
	})
	if err != nil {
		return err
	}
	for _, d := range []struct {
		name         string
		major, minor uint32
		mode         uint32
	}{
		{"null", 1, 3, 0o666}, {"kmsg", 1, 3, 0o666}, {"zero", 1, 5, 0o666}, {"full", 1, 7, 0o666},
		{"random", 1, 8, 0o666}, {"urandom", 1, 9, 0o666},
		{"tty", 5, 0, 0o666}, {"fuse", 10, 229, 0o666}, {"net/tun", 10, 200, 0o666},
	} {
		path := g.in("dev/" + d.name)
		if err := errors.Join(unix.Mknod(path, unix.S_IFCHR, int(unix.Mkdev(d.major, d.minor))),
			unix.Chmod(path, d.mode)); err != nil {
			return fmt.Errorf("cannot create /dev/%s: %v", d.name, err)
		}
	}
	for name, target := range map[string]string{"ptmx": "pts/ptmx", "fd": "/proc/self/fd", "stdin": "/proc/self/fd/0",
		"stdout": "/proc/self/fd/1", "stderr": "/proc/self/fd/2"} {
		if err := os.Symlink(target, g.in("dev/"+name)); err != nil {
			return err
		}
	}
	if err := g.makeDisks(); err != nil {
		return err
	}
	return g.makeConsole()
}

// makeDisks creates the nodes of the container's block devices, and the stable links that udev would create.
func (g *guest) makeDisks() error {
	for _, name := range g.blockDevices() {
		var major, minor uint32
		number, err := os.ReadFile(g.in("sys/block/" + name + "/dev"))
		if err == nil {
			_, err = fmt.Sscanf(string(number), "%d:%d", &major, &minor)
		}
		if err == nil {
			err = unix.Mknod(g.in("dev/"+name), unix.S_IFBLK|0o660, int(unix.Mkdev(major, minor)))
		}
		if err != nil {
			return fmt.Errorf("cannot create /dev/%s: %v", name, err)
		}
	}
	for _, disk := range g.hardware.Disks {
		if name, ok := strings.CutPrefix(disk.Path, "/dev/"); ok {
			if err := os.Symlink("../../"+name, g.in(strings.TrimPrefix(disk.ID, "/"))); err != nil {
				return fmt.Errorf("cannot create %s: %v", disk.ID, err)
			}
		}
	}
	// Without /dev/loop-control, losetup --find tries loop0 to loop7 first, and takes a missing one for free.
	for n, spare := range g.spares[:min(8, len(g.spares))] {
		err := os.Symlink(fmt.Sprint("loop", spare), g.in(fmt.Sprint("dev/loop", n)))
		if err != nil && !errors.Is(err, os.ErrExist) {
			return fmt.Errorf("cannot create /dev/loop%d: %v", n, err)
		}
	}
	return nil
}

// makeConsole mounts this process's terminal at /dev/console.
func (g *guest) makeConsole() error {
	terminal, err := os.Readlink("/proc/self/fd/0")
	if err == nil {
		err = os.WriteFile(g.in("dev/console"), nil, 0o600)
	}
	if err == nil {
		err = unix.Mount(terminal, g.in("dev/console"), "", unix.MS_BIND, "")
	}
	if err != nil {
		return fmt.Errorf("cannot create /dev/console: %v", err)
	}
	return nil
}
