package probe

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/procfs"

	"roost/appliance/linux"
)

// cpuProbe checks the platform's CPU usage, thermal throttling, and the isolation of CPUs.
type cpuProbe struct {
	probes    *Probes
	last      cpuTime
	throttled map[string]uint64 // throttled milliseconds since boot, by file
	at        time.Time
}

// cpuTime is CPU time since boot, in ticks of 10 ms.
type cpuTime struct{ busy, all uint64 }

func (l *cpuProbe) check(_ context.Context, f *result) {
	t := tree(l.probes.Root)
	now := t.platformTime(string(f.config.CPU.Platform))
	if before := l.last; before.all > 0 && now.all > before.all && now.busy >= before.busy {
		share := min(100, 100*float64(now.busy-before.busy)/float64(now.all-before.all))
		f.measure("cpu-busy", "", share, 5, func(shown float64) string {
			return fmt.Sprintf("platform services use about %.0f %% of their CPUs", shown)
		})
	}
	l.last = now
	if l.probes.Contained {
		return
	}
	l.throttling(t, f)
	if err := linux.CheckIsolation(l.probes.Root, f.config.CPU); err != nil {
		f.add("cpu-not-isolated", "", err.Error())
	}
}

// platformTime returns the CPU time of the platform. If it has dedicated CPUs, that is everything that runs on them.
// Otherwise it is the usage of the system services, because pods and VMs may use all remaining capacity.
func (t tree) platformTime(platform string) (w cpuTime) {
	proc, err := procfs.NewFS(t.path("proc"))
	if err != nil {
		return w
	}
	stat, err := proc.Stat()
	if err != nil {
		return w
	}
	dedicated := false
	for part := range strings.SplitSeq(platform, ",") {
		first, last, isRange := strings.Cut(part, "-")
		if !isRange {
			last = first
		}
		from, err := strconv.ParseInt(first, 10, 64)
		to, bad := strconv.ParseInt(last, 10, 64)
		for n := from; err == nil && bad == nil && n <= to; n++ {
			w.add(stat.CPU[n])
			dedicated = true
		}
	}
	if !dedicated {
		w.add(stat.CPUTotal)
		w.busy = t.pairs("sys/fs/cgroup/system.slice/cpu.stat")["usage_usec"] / 10_000
	}
	return w
}

// add adds the times of one CPU, which procfs returns in seconds.
func (w *cpuTime) add(s procfs.CPUStat) {
	busy := s.User + s.Nice + s.System + s.IRQ + s.SoftIRQ
	w.busy += uint64(math.Round(100 * busy))
	w.all += uint64(math.Round(100 * (busy + s.Idle + s.Iowait)))
}

// throttledThreshold is the percentage of time throttled that raises an alarm. Small machines often throttle briefly.
const throttledThreshold = 10

// throttling reports throttled CPUs. Intel's counters of throttled time grow only when throttling ends (Linux:
// drivers/thermal/intel/therm_throt.c), and AMD has none, so the temperature counts too.
func (l *cpuProbe) throttling(t tree, f *result) {
	now := map[string]uint64{}
	most := uint64(0)
	for _, file := range t.glob("sys/devices/system/cpu/cpu*/thermal_throttle/*_throttle_total_time_ms") {
		n, known := t.number(file)
		if before, had := l.throttled[file]; known && had && n > before {
			most = max(most, n-before)
		}
		now[file] = n
	}
	took := f.now.Sub(l.at).Milliseconds()
	if l.throttled != nil && took > 0 && most*100 >= uint64(took)*throttledThreshold || t.atThermalLimit() {
		f.add("cpu-throttled", "", "the CPUs are overheating and throttled")
	}
	l.throttled = now
	l.at = f.now
}

// Temperatures in millidegrees Celsius.
const (
	thermalMargin = 3_000  // a throttled CPU stays this close to its limit
	zenLimit      = 95_000 // the usual limit of AMD Zen, which does not report its own
)

// atThermalLimit reports whether a CPU is at the temperature at which it throttles (Linux:
// Documentation/hwmon/coretemp.rst, k10temp.rst).
func (t tree) atThermalLimit() bool {
	for _, dir := range t.glob("sys/class/hwmon/*") {
		var inputs []string
		var fallback uint64
		switch t.text(dir, "name") {
		case "coretemp":
			inputs = t.glob(dir + "/temp*_input")
		case "k10temp":
			inputs = []string{dir + "/temp1_input"}
			fallback = zenLimit
			if t.text(dir, "temp2_label") == "Tdie" { // temp1 has an offset on these models
				inputs = []string{dir + "/temp2_input"}
			}
		}
		for _, input := range inputs {
			temperature, _ := t.number(input)
			limit, _ := t.number(strings.TrimSuffix(input, "input") + "crit")
			limit = cmp.Or(limit, fallback)
			if limit > 0 && temperature+thermalMargin >= limit {
				return true
			}
		}
	}
	return false
}
