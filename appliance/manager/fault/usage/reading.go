package usage

import (
	"maps"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/prometheus/procfs"
	"github.com/prometheus/procfs/blockdevice"

	"roost/appliance/api"
	"roost/appliance/linux"
)

const sectorSize = 512 // unit in /proc/diskstats, for every disk (Linux: Documentation/block/stat.rst)

// reading is the state of a machine at one time. Whatever cannot be read is absent.
type reading struct {
	at         time.Time
	levels     api.Usage
	busy, idle float64            // CPU seconds since boot
	ioWait     float64            // the part of idle with outstanding I/O
	counters   map[counter]uint64 // bytes since the device appeared
}

type counter struct{ gauge, device string }

// read reads the machine below root. It counts only physical disks and NICs, because the traffic of partitions, bonds
// and bridges passes through them.
func read(root string, hardware *api.Inventory) *reading {
	r := &reading{at: time.Now(), levels: api.Usage{}, counters: map[counter]uint64{}}
	r.readProc(filepath.Join(root, "proc"), hardware.NICs)
	r.readDisks(root, hardware.Disks)
	r.readTemperature(root)
	if m, err := (linux.Machine{Root: root}).MemoryInfo(); err == nil && m.Total > 0 {
		r.levels[api.GaugeMemory] = float64(m.Total-m.Available) / float64(m.Total)
	}
	var s syscall.Statfs_t
	if syscall.Statfs(filepath.Join(root, "var/lib"), &s) == nil && s.Blocks > s.Bfree { // as df computes it
		r.levels[api.GaugeDisk] = float64(s.Blocks-s.Bfree) / float64(s.Blocks-s.Bfree+s.Bavail)
		r.levels[api.GaugeDiskSize] = float64(s.Blocks-s.Bfree+s.Bavail) * float64(s.Bsize)
	}
	return r
}

func (r *reading) readProc(dir string, nics []api.NIC) {
	proc, err := procfs.NewFS(dir)
	if err != nil {
		return
	}
	if stat, err := proc.Stat(); err == nil {
		s := stat.CPUTotal // the time of guests is part of User and Nice
		r.busy = s.User + s.Nice + s.System + s.IRQ + s.SoftIRQ
		r.idle = s.Idle + s.Iowait
		r.ioWait = s.Iowait
	}
	if l, err := proc.LoadAvg(); err == nil {
		r.levels[api.GaugeLoad1] = l.Load1
		r.levels[api.GaugeLoad5] = l.Load5
		r.levels[api.GaugeLoad15] = l.Load15
	}
	text, _ := os.ReadFile(filepath.Join(dir, "uptime"))
	seconds, _, _ := strings.Cut(string(text), ".")
	if n, err := strconv.Atoi(seconds); err == nil {
		r.levels[api.GaugeUptime] = float64(n)
	}
	links, _ := proc.NetDev()
	for _, nic := range nics {
		if link, ok := links[nic.Name]; ok {
			r.counters[counter{api.GaugeReceive, nic.Name}] = link.RxBytes
			r.counters[counter{api.GaugeTransmit, nic.Name}] = link.TxBytes
		}
	}
}

func (r *reading) readDisks(root string, disks []api.Disk) {
	fs, err := blockdevice.NewFS(filepath.Join(root, "proc"), filepath.Join(root, "sys"))
	if err != nil {
		return
	}
	stats, _ := fs.ProcDiskstats()
	for _, s := range stats {
		if slices.ContainsFunc(disks, func(d api.Disk) bool { return d.Path == "/dev/"+s.DeviceName }) {
			r.counters[counter{api.GaugeDiskRead, s.DeviceName}] = s.ReadSectors * sectorSize
			r.counters[counter{api.GaugeDiskWrite, s.DeviceName}] = s.WriteSectors * sectorSize
		}
	}
}

// readTemperature reads the hottest CPU package. It leaves the sensors of single cores and of disks alone: reading
// them interrupts real-time CPUs and wakes disks.
func (r *reading) readTemperature(root string) {
	dirs, _ := filepath.Glob(filepath.Join(root, "sys/class/hwmon/*"))
	for _, dir := range dirs {
		text := func(name string) string {
			b, _ := os.ReadFile(filepath.Join(dir, name))
			return strings.TrimSpace(string(b))
		}
		if !slices.Contains([]string{"coretemp", "k10temp", "cpu_thermal"}, text("name")) {
			continue
		}
		input := "temp1_input"
		if text("temp2_label") == "Tdie" { // temp1 has an offset on these AMD models
			input = "temp2_input"
		}
		n, err := strconv.Atoi(text(input))
		if hottest, ok := r.levels[api.GaugeTemperature]; err == nil && (!ok || float64(n)/1000 > hottest) {
			r.levels[api.GaugeTemperature] = float64(n) / 1000
		}
	}
}

// since returns the usage since an earlier reading. A device that is new, or whose counter was reset, is left out.
func (r *reading) since(before *reading) api.Usage {
	u := maps.Clone(r.levels)
	if busy, idle := r.busy-before.busy, r.idle-before.idle; before.idle > 0 && min(busy, idle) >= 0 && busy+idle > 0 {
		u[api.GaugeCPU] = busy / (busy + idle)
		u[api.GaugeIOWait] = min(max(r.ioWait-before.ioWait, 0), idle) / (busy + idle) // the counter can decrease
	}
	seconds := r.at.Sub(before.at).Seconds()
	for c, n := range r.counters {
		if previous, ok := before.counters[c]; ok && n >= previous && seconds > 0 {
			u[c.gauge] += math.Round(float64(n-previous) / seconds)
		}
	}
	for gauge, v := range u {
		if v != math.Trunc(v) {
			u[gauge] = math.Round(1e4*v) / 1e4 // for shorter reports
		}
	}
	return u
}
