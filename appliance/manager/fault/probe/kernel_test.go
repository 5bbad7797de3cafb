package probe

import (
	"fmt"
	"testing"
	"time"

	"roost/appliance/api"
)

// log is a kernel's log that is made up.
type log struct{ news []string }

func (l *log) say(texts ...string) {
	for _, text := range texts {
		l.news = append(l.news, fmt.Sprintf("3,%d,1000,-;%s\n SUBSYSTEM=block\n", 100+len(l.news), text))
	}
}

func (l *log) read(hear func(string)) {
	for _, record := range l.news {
		hear(record) // all of it each time, as after a restart of the daemon
	}
}

func TestDiskErrors(t *testing.T) {
	h := newHost(t, nil)
	h.Hardware = func() (*api.Inventory, error) {
		return &api.Inventory{Disks: []api.Disk{
			{Path: "/dev/sda", Serial: "S1"}, {Path: "/dev/sdb", Serial: "S2"},
			{Path: "/dev/sdc", Serial: "FC", Bus: "fc"},
			{Path: "/dev/sdd", Serial: "STICK", Removable: true}, {Path: "/dev/nvme1n1", Serial: "N1", Bus: "nvme"},
		}}, nil
	}
	var said log
	l := &kernelProbe{probes: h.Probes, messages: said.read}
	fail := func(kind, disk, op string) {
		said.say(kind + " error, dev " + disk + ", sector 1234 op " + op + " flags 0x80700 phys_seg 1 prio class 2")
	}
	fail("I/O", "sda", "0x0:(READ)")
	fail("critical medium", "sda", "0x0:(READ)")
	h.want("twice", h.after(0, l.check))
	h.want("still twice", h.after(time.Minute, l.check))
	for range 3 {
		fail("operation not supported", "sdb", "0x1:(WRITE)")
		fail("critical target", "sdb", "0x3:(DISCARD)")
		fail("I/O", "sdc", "0x0:(READ)")
		fail("I/O", "sdd", "0x0:(READ)")
		fail("I/O", "fd0", "0x0:(READ)")
	}
	said.news = append(said.news, "12,999,1,-;I/O error, dev sdb, sector 1 op 0x0:(READ)") // by a program
	h.want("what tells nothing of a disk", h.after(time.Minute, l.check))
	fail("I/O", "sda", "0x1:(WRITE)")
	bad := "major disk-errors disk/S1: worker-0: disk sda (S1) failed to read or write at least 3 times within 10 minutes"
	h.want("three times", h.after(time.Minute, l.check), bad)
	h.want("later", h.after(10*time.Minute, l.check))
	for range 3 {
		fail("I/O", "nvme1c2n1", "0x0:(READ)")
	}
	h.want("one of several ways to a disk", h.after(10*time.Minute, l.check),
		"major disk-errors disk/N1: worker-0: disk nvme1n1 (N1) failed to read or write at least 3 times within 10 minutes")
	h.after(10*time.Minute, l.check)
	h.set(map[string]string{
		"sys/fs/ext4/sda4/errors_count": "2", "sys/fs/ext4/sda5/errors_count": "2",
		"sys/fs/ext4/sdb1/errors_count": "0",
		"sys/fs/ext4/sdd1/errors_count": "7", "sys/block/nvme0n1/device/state": "dead",
	})
	h.want("what the kernel says against them", h.after(time.Minute, l.check),
		"major disk-errors disk/S1: worker-0: disk sda (S1): its file system has errors",
		"major disk-errors disk/nvme0n1: worker-0: disk nvme0n1: it does not respond: dead")
}

// TestMemoryExhausted: a pod that reached its own limit is no fault of the host.
func TestMemoryExhausted(t *testing.T) {
	const pods = "sys/fs/cgroup/kubepods.slice/memory.events"
	h := newHost(t, map[string]string{"proc/vmstat": "oom_kill 7\n", pods: "oom 3\noom_kill 3\n"})
	var said log
	l := &kernelProbe{probes: h.Probes, messages: said.read}
	h.want("before the first look", h.after(0, l.check))
	h.set(map[string]string{"proc/vmstat": "oom_kill 9\n", pods: "oom 4\noom_kill 5\n"})
	said.say("oom-kill:constraint=CONSTRAINT_MEMCG,nodemask=(null),cpuset=x,mems_allowed=0,oom_memcg=/kubepods.slice/a,task_memcg=/a,task=java,pid=1,uid=0")
	h.want("a pod of two programs", h.after(time.Minute, l.check))
	h.set(map[string]string{"proc/vmstat": "oom_kill 10\n", pods: "oom 4\noom_kill 6\n"})
	said.say("oom-kill:constraint=CONSTRAINT_NONE,nodemask=(null),cpuset=/,mems_allowed=0,global_oom,task_memcg=/b,task=next, (v1,pid=1,uid=0")
	one := "major memory-exhausted: worker-0: out of memory: the kernel killed next, (v1"
	h.want("a pod, for the host", h.after(time.Minute, l.check), one)
	h.want("soon after", h.after(time.Minute, l.check), one)
	h.want("later", h.after(oomReportTime, l.check))
	h.set(map[string]string{"proc/vmstat": "oom_kill 11\n"})
	said.say("oom-kill:constraint=CONSTRAINT_MEMCG,nodemask=(null),cpuset=/,mems_allowed=0,oom_memcg=/system.slice/x.service,task_memcg=/x,task=x,pid=1,uid=0")
	h.want("a service that reached its limit", h.after(time.Minute, l.check),
		"major memory-exhausted: worker-0: out of memory: the kernel killed x")
}

func TestClockBattery(t *testing.T) {
	h := newHost(t, map[string]string{"proc/sys/kernel/random/boot_id": "1"})
	var said log
	restart := func(boot string, clock time.Time) *kernelProbe {
		h.save("test", h.past)
		h.set(map[string]string{"proc/sys/kernel/random/boot_id": boot})
		h.past = h.load("test")
		said = log{}
		said.say(fmt.Sprintf("rtc_cmos 00:01: setting system clock to %s UTC (%d)",
			clock.Format("2006-01-02T15:04:05"), clock.Unix()))
		return &kernelProbe{probes: h.Probes, messages: func(hear func(string)) { said.read(hear) }}
	}
	now := h.time
	l := restart("2", now)
	h.want("the first boot", h.after(time.Hour, l.check))
	l = restart("3", now.Add(2*time.Hour))
	h.want("a boot with the right time", h.after(time.Hour, l.check))
	h.time = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	l = restart("4", h.time)
	empty := "warning clock-battery: worker-0: the hardware clock was more than a day behind at boot"
	h.want("a boot with an empty battery", h.after(time.Minute, l.check), empty)
	h.time = now.Add(9 * time.Hour)
	h.want("a time server answered", h.after(0, l.check), empty)
	l = restart("5", h.time)
	h.want("a new battery", h.after(time.Minute, l.check))
}

func FuzzMessage(f *testing.F) {
	f.Add("3,100,1000,-;I/O error, dev sda, sector 1234 op 0x0:(READ) flags\n SUBSYSTEM=block\n")
	f.Add("6,1,0,c;rtc_cmos 00:01: setting system clock to 2020-08-23T13:08:01 UTC (1598188081)")
	f.Add(",,,;")
	f.Fuzz(func(t *testing.T, record string) {
		m, ok := parseMessage(record)
		if !ok && m.text != "" || len(m.text) > len(record) {
			t.Errorf("%q gives %+v", record, m)
		}
	})
}
