package site

import (
	"context"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/lab"
	"roost/appliance/spec"
	"roost/test/e2e"
)

// TestKernelFaults injects faults into a worker that has its own kernel and devices. Its controllers are containers; a
// lease needs three. The last steps leave the worker with a wrong clock and a damaged slot.
func TestKernelFaults(t *testing.T) {
	s := start(t, "kernel-faults")
	machines := e2e.Containers("1")[:4]
	s.Virtual = true
	machines[1] = e2e.VM(lab.Spec{
		Name: "m2", Memory: 3 << 30, DiskKind: "nvme", Disks: []int64{64 << 20, 64 << 20}, ExtraNICs: 1,
		ChipsetWatchdog: true,
	})
	s.Build("1", "edge-root")
	s.MakeSite(machines)
	s.Step("discover and install the first controller", s.InstallController)
	s.Step("give the site an SSH key", s.AllowLogin)
	s.AddWorker()
	s.Step("two controllers join", s.GrowToThree)
	s.watchdogSteps()
	s.Step("the site reports faults of disks, memory and links", s.injectKernelFaults)
	s.Step("the kernel loads firmware, and a missing file raises an alarm", s.checkFirmware)
	s.Step("the site reports a panic", s.injectPanic)
	s.Step("a damaged block of the running slot raises an alarm", s.damageSlot)
}

// damageSlot overwrites a block of the running slot. The kernel must refuse to read it, and the site must report that.
func (s *site) damageSlot(ctx context.Context) error {
	const damage = `last=$(($(blockdev --getsize64 /dev/dm-0) / 4096 - 1))
dd if=/dev/urandom of=/dev/disk/by-partlabel/root-a bs=4096 seek=$last count=1 oflag=direct
! dd if=/dev/dm-0 of=/dev/null bs=4096 skip=$last count=1 iflag=direct`
	root, err := s.logIn(ctx, "root", "worker-0")
	if err != nil {
		return err
	}
	defer root.Close()
	if err := root.run(ctx, damage); err != nil {
		return err
	}
	return s.AwaitAlarms(ctx, func(list []api.Alarm) bool { return e2e.HasAlarm(list, "slot-damaged") })
}

// useDevices puts file systems on the further disks, and an address on the NIC whose MAC address is in $mac.
const useDevices = `
for n in 1 2; do
	mkdir /var/disk$n
	mkfs.ext4 -q -N 256 /dev/disk/by-id/virtio-m2-disk$n
	mount -o errors=remount-ro /dev/disk/by-id/virtio-m2-disk$n /var/disk$n
done
nic=$(grep -l $mac /sys/class/net/*/address | cut -d/ -f5)
printf '[Match]\nName=spare\n[Network]\nAddress=192.0.2.9/24\n' >/run/systemd/network/10-spare.network
networkctl reload
ip link set $nic down; ip link set $nic name spare up
ethtool -s spare speed 1000 duplex full
until ip route | grep -q 192.0.2.9; do sleep 1; done`

func (s *site) injectKernelFaults(ctx context.Context) error {
	root, err := s.logIn(ctx, "root", "worker-0")
	if err != nil {
		return err
	}
	defer root.Close()
	if err := root.run(ctx, "mkdir -p /run/systemd/network; mac="+s.Worker.ExtraMAC(1)+useDevices); err != nil {
		return err
	}
	if err := s.injectFaults(ctx, s.kernelFaults(root)); err != nil {
		return err
	}
	return s.injectFaults(ctx, s.systemFaults(root))
}

func (s *site) kernelFaults(root shell) []siteFault {
	in := root.step
	warn := func(bits uint8) func(context.Context) error { // roostd polls disks at its start, then rarely
		return func(ctx context.Context) error {
			if err := s.Worker.SetDiskWarning(ctx, bits); err != nil {
				return err
			}
			return root.run(ctx, "systemctl restart roostd.service")
		}
	}
	carrier := func(up bool) func(context.Context) error {
		return func(ctx context.Context) error { return s.Worker.SetCarrier(ctx, 1, up) }
	}
	const files, half = "worker-0/filesystem/var/disk", 30 * time.Second
	return []siteFault{
		{
			// The site compares clocks once a new host has sent eight reports, and then every ten seconds.
			kind: "clock-apart", on: "worker-0", text: "its clock is 36", period: 50 * time.Second,
			inject: in("date -s '3650 seconds'"), lasts: time.Hour, // the lab has no time server to correct it
		},
		{
			kind: "disk-failing", on: "worker-0/disk/" + s.Name + "-m2", text: "no longer reliable",
			inject: warn(1 << 2), repair: warn(0),
		},
		{
			kind: "filesystem-full", on: files + "1", text: "of /var/disk1 is used", period: half,
			inject: in("fallocate -l 52M /var/disk1/large"), repair: in("rm /var/disk1/large"),
		},
		{
			kind: "filesystem-files", on: files + "1", text: "of its inodes", period: half,
			inject: in("cd /var/disk1; touch $(seq 240)"), repair: in("cd /var/disk1; rm $(seq 240)"),
		},
		{
			kind: "disk-errors", on: "worker-0/disk/m2-disk2", text: "file system has errors", period: 10 * time.Second,
			inject: in("echo test >/sys/fs/ext4/$(basename $(findmnt -no SOURCE /var/disk2))/trigger_fs_error"),
			repair: in("umount /var/disk2"),
		},
		{kind: "filesystem-read-only", on: files + "2", text: "stopped writing", period: half},
		{
			kind: "memory-exhausted", on: "worker-0", text: "the kernel killed tail", period: 10 * time.Second,
			inject: in("! systemd-run --wait --collect -p MemoryMax=16M tail /dev/zero"), lasts: 10 * time.Minute,
		},
		{
			kind: "memory-short", on: "worker-0", text: "of memory is available", period: 15 * time.Second,
			inject: in(`mkdir /run/hog; mount -t tmpfs -o size=100% hog /run/hog
fallocate -l $(awk '/MemAvailable/ {print $2 - 140000}' /proc/meminfo)K /run/hog/all`),
			repair: in("rm /run/hog/all"),
		},
		{kind: "link-down", on: "worker-0/link/spare", text: "has no carrier",
			inject: carrier(false), repair: carrier(true)},
	}
}

// systemFaults follow the others, which they would slow down.
func (s *site) systemFaults(root shell) []siteFault {
	in := root.step
	const pages = "/sys/kernel/mm/hugepages/hugepages-2048kB/nr_hugepages"
	const uplink = "$(ip -o route get " + lab.Controller + " | cut -d' ' -f3)"
	return []siteFault{
		{
			kind: "memory-pages-missing", on: "worker-0", text: "0 of 4 huge pages", period: 80 * time.Second,
			inject: func(ctx context.Context) error { // a host allocates them only at boot
				want := []spec.HugePages{{Size: "2Mi", Count: 4}}
				return s.ChangeHost(ctx, "worker-0", func(c *spec.Config) { c.HugePages = want })
			},
			repair: in("echo 4 >" + pages),
		},
		{
			kind: "daemon-stuck", on: "worker-0", text: "crashed at least twice", lasts: time.Hour,
			inject: in("for i in 1 2; do systemctl kill -s KILL roostd; sleep 1; systemctl start roostd; sleep 10; done"),
		},
		{
			kind: "link-slow", on: "worker-0/link/spare", text: "runs at 100 Mbit/s", period: time.Minute,
			inject: in("ethtool -s spare speed 100 duplex full"), repair: in("ethtool -s spare speed 1000 duplex full"),
		},
		{
			kind: "names-unanswered", on: "worker-0", text: "10.77.0.53", period: 2*time.Minute + 10*time.Second,
			inject: in("resolvectl dns " + uplink + " 10.77.0.53"), repair: in("resolvectl revert " + uplink),
		},
		{
			// the probe averages over a minute
			kind: "cpu-busy", on: "worker-0", text: "of their CPUs", period: 2 * time.Minute,
			inject: in("systemd-run --unit=busy -p CPUWeight=1 sh -c 'while :; do :; done'"),
			repair: in("systemctl stop busy"),
		},
	}
}

// injectPanic crashes the worker's kernel, and disconnects it until the site reports it as offline.
func (s *site) injectPanic(ctx context.Context) error {
	root, err := s.logIn(ctx, "root", "worker-0")
	if err != nil {
		return err
	}
	defer root.Close()
	crash := func(ctx context.Context) error {
		const script = "systemd-run --on-active=5 --timer-property=AccuracySec=1 sh -c 'echo c >/proc/sysrq-trigger'"
		if err := root.run(ctx, script); err != nil {
			return err
		}
		return s.Worker.SetCable(false)
	}
	back := func(ctx context.Context) error {
		if err := s.Worker.SetCable(true); err != nil {
			return err
		}
		_, err := s.AwaitHost(ctx, "worker-0", e2e.Serving)
		return err
	}
	if err := s.injectFaults(ctx, []siteFault{
		{kind: "host-offline", on: "worker-0", inject: crash, period: 30 * time.Second, lasts: time.Hour},
	}); err != nil {
		return err
	}
	return s.injectFaults(ctx, []siteFault{
		{kind: "host-crashed", on: "worker-0", text: "sysrq triggered crash", inject: back, lasts: time.Hour},
	})
}
