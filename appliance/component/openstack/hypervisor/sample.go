package hypervisor

import (
	"cmp"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/prometheus/procfs"

	"roost/appliance/api"
)

const (
	maxSampledName = 100 // bytes of a name that a user of OpenStack has chosen
	ticksPerSecond = 100 // USER_HZ, the unit of times in /proc
)

// sampledDomain is the part of a running domain's state in libvirt that identifies its counters.
type sampledDomain struct {
	PID int `xml:"pid,attr"`
	Job struct {
		Async string `xml:"async,attr"`
	} `xml:"job"`
	ID         string             `xml:"domain>uuid"`
	Name       string             `xml:"domain>name"`
	Nova       string             `xml:"domain>metadata>instance>name"`
	Project    string             `xml:"domain>metadata>instance>owner>project"`
	Interfaces []definedInterface `xml:"domain>devices>interface"`
}

// sample returns the counters of a domain. libvirt counts the traffic of a NIC as the guest sees it.
func (s domainStats) sample(d *sampledDomain) api.VMSample {
	used, _ := s.memory()
	out := api.VMSample{
		Name: api.Sanitize(cmp.Or(d.Nova, d.Name), maxSampledName), Project: api.Sanitize(d.Project, maxSampledName),
		CPUs: int(s.count("vcpu.current")), CPUSeconds: float64(s.count("cpu.time")/1e6) / 1e3,
		Memory: int64(s.count("balloon.maximum")) << 10, MemoryUsed: int64(used) << 10,
	}
	for _, disk := range s.devices("block") {
		if s[disk+"rd.bytes"] != "" && len(out.Disks) < api.MaxSampledDevices { // absent while the domain has a job
			out.Disks = append(out.Disks, api.DiskSample{
				Name: s[disk+"name"], Size: s.count(disk + "capacity"),
				Read: s.count(disk + "rd.bytes"), Written: s.count(disk + "wr.bytes"),
			})
		}
	}
	for _, nic := range s.devices("net") {
		device := s[nic+"name"]
		i := slices.IndexFunc(d.Interfaces, func(i definedInterface) bool { return i.Target.Device == device })
		if i >= 0 && s[nic+"tx.pkts"] != "" && len(out.NICs) < api.MaxSampledDevices {
			out.NICs = append(out.NICs, api.NICSample{
				MAC: d.Interfaces[i].MAC.Address, Interface: device, Model: d.Interfaces[i].Model.Type,
				Sent: s.counters(nic + "tx."), Received: s.counters(nic + "rx."),
			})
		}
	}
	return out
}

func (s domainStats) counters(prefix string) api.NICCounters {
	return api.NICCounters{
		Packets: s.count(prefix + "pkts"), Bytes: s.count(prefix + "bytes"), Dropped: s.count(prefix + "drop"),
	}
}

// inspectQEMU returns the age of a process of QEMU in seconds, and whether it is known to have booted its guest.
//
// One that has received a running guest has the option -incoming. The reason in libvirt's state does not show that,
// because each pause replaces it. Such a process also announces each NIC with packets that the guest has not sent.
func (a *Agent) inspectQEMU(pid int) (uptime int64, booted bool) {
	dir := filepath.Join("/", a.Root, "proc")
	proc, err := procfs.NewFS(dir)
	if err != nil {
		return 0, false
	}
	process, err := proc.Proc(pid)
	if err != nil {
		return 0, false
	}
	args, argsErr := process.CmdLine()
	stat, statErr := process.Stat()
	text, _ := os.ReadFile(filepath.Join(dir, "uptime")) // unlike the wall clock, it has no steps
	seconds, _, _ := strings.Cut(string(text), ".")
	now, err := strconv.ParseInt(seconds, 10, 64)
	if cmp.Or(argsErr, statErr, err) != nil || len(args) == 0 {
		return 0, false
	}
	return max(1, now-int64(stat.Starttime/ticksPerSecond)), !slices.Contains(args, "-incoming")
}
