package probe

import (
	"fmt"
	"testing"
	"time"

	"roost/appliance/spec"
)

func TestProcessors(t *testing.T) {
	h := newHost(t, nil)
	l := &cpuProbe{probes: h.Probes}
	total := 0
	services := 0
	// run has four processors work for a minute: services with a share of them, and pods with the rest.
	run := func(share float64, d time.Duration) string {
		services += int(share * 24_000)
		total += 24_000
		h.set(map[string]string{
			"proc/stat": fmt.Sprintf(
				"cpu  %d 0 0 0 0 0 0 0 0 0\ncpu0 1 2 3 4 5 6 7 8 0 0\nintr 5\n", total,
			),
			"sys/fs/cgroup/system.slice/cpu.stat": fmt.Sprintf("usage_usec %d\nuser_usec 0\n", services*10_000),
		})
		return h.after(d, l.check)
	}
	h.want("at first", run(1, 0))
	h.want("busy pods", run(0.3, time.Minute))
	h.want("busy services", run(0.94, time.Minute),
		"minor cpu-busy: worker-0: platform services use about 95 % of their CPUs")
	h.want("busier", run(1, time.Minute),
		"major cpu-busy: worker-0: platform services use about 100 % of their CPUs")
	h.want("at rest", run(0.1, time.Minute))
}

func TestPlatformProcessors(t *testing.T) {
	h := newHost(t, map[string]string{"proc/stat": `cpu  1000 0 0 0 0 0 0 0 0 0
cpu0 10 1 5 100 50 2 3 7 0 0
cpu1 20 0 0 200 0 0 0 0 0 0
cpu2 900 0 0 0 0 0 0 0 0 0
cpu12 900 0 0 0 0 0 0 0 0 0
`})
	if w := tree(h.Root).platformTime("0-1"); w != (cpuTime{busy: 41, all: 391}) {
		t.Errorf("%+v", w)
	}
	if w := tree(h.Root).platformTime("0,2"); w.busy != 921 {
		t.Errorf("%+v", w)
	}
}

func TestHeat(t *testing.T) {
	const slowed = "sys/devices/system/cpu/cpu3/thermal_throttle/package_throttle_total_time_ms"
	h := newHost(t, map[string]string{slowed: "90000"})
	l := &cpuProbe{probes: h.Probes}
	h.want("at first", h.after(0, l.check))
	h.set(map[string]string{slowed: "90900"})
	h.want("for a moment", h.after(time.Minute, l.check))
	h.set(map[string]string{slowed: "120000"})
	h.want("for half a minute", h.after(time.Minute, l.check),
		"minor cpu-throttled: worker-0: the CPUs are overheating and throttled")
	h.want("cool again", h.after(time.Minute, l.check))
}

// TestThermalLimit checks CPUs that stay throttled, whose counters of throttled time do not grow.
func TestThermalLimit(t *testing.T) {
	for name, test := range map[string]struct {
		files map[string]string
		hot   bool
	}{
		"Intel, busy": {map[string]string{"name": "coretemp", "temp1_input": "88000", "temp1_crit": "100000"}, false},
		"Intel, one core at its limit": {map[string]string{
			"name": "coretemp", "temp1_input": "90000", "temp1_crit": "100000",
			"temp14_input": "99000", "temp14_crit": "100000",
		}, true},
		"Intel, no limit":   {map[string]string{"name": "coretemp", "temp1_input": "50000"}, false},
		"AMD, busy":         {map[string]string{"name": "k10temp", "temp1_input": "85000"}, false},
		"AMD, at its limit": {map[string]string{"name": "k10temp", "temp1_input": "94875"}, true},
		"AMD, higher limit": {map[string]string{
			"name": "k10temp", "temp1_input": "95000", "temp1_crit": "105000",
		}, false},
		"AMD, with an offset": {map[string]string{
			"name": "k10temp", "temp1_input": "95000", "temp2_label": "Tdie", "temp2_input": "68000",
		}, false},
		"not a CPU": {map[string]string{"name": "nvme", "temp1_input": "85000", "temp1_crit": "85000"}, false},
	} {
		h := newHost(t, nil)
		for file, text := range test.files {
			h.set(map[string]string{"sys/class/hwmon/hwmon2/" + file: text + "\n"})
		}
		var want []string
		if test.hot {
			want = lines("minor cpu-throttled: worker-0: the CPUs are overheating and throttled")
		}
		h.want(name, h.after(0, (&cpuProbe{probes: h.Probes}).check), want...)
	}
}

func TestIsolation(t *testing.T) {
	const line = "quiet nohz_full=2-N isolcpus=managed_irq,2-N"
	for name, test := range map[string]struct {
		isolate                        bool
		online, tickless, line, report string
	}{
		"not configured":       {false, "0-7", "(null)", "quiet", ""},
		"by an own add-on":     {false, "0-7", "4-7", "nohz_full=4-7", ""},
		"isolated":             {true, "0-7", "2-7", line, ""},
		"siblings are offline": {true, "0-3", "2-7", line, ""},
		"before the restart":   {true, "0-7", "(null)", "quiet", "the isolated CPUs are none instead of 2-7"},
		"another add-on": {true, "0-7", "4-7", "nohz_full=4-7 " + line,
			"the isolated CPUs are 4-7 instead of 2-7"},
		"no CPU remains": {true, "0-1", "2-3", line,
			"no CPU is isolated, because the platform has all that are online"},
		"only the tick": {true, "0-7", "2-7", "nohz_full=2-N",
			"CPUs 2-7 still get managed interrupts, because isolcpus=managed_irq does not have the list of nohz_full"},
	} {
		h := newHost(t, map[string]string{
			"sys/devices/system/cpu/online":    test.online + "\n",
			"sys/devices/system/cpu/nohz_full": test.tickless + "\n",
			"proc/cmdline":                     test.line + "\n",
		})
		h.config.CPU = spec.CPUAllocation{Platform: "0-1", Isolate: test.isolate}
		var want []string
		if test.report != "" {
			want = lines("minor cpu-not-isolated: worker-0: " + test.report)
		}
		h.want(name, h.after(0, (&cpuProbe{probes: h.Probes}).check), want...)
	}
}
