package boot

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"roost/appliance/lab"
	"roost/test/e2e"
)

// TestRealtime installs a machine with the real-time kernel, whose CPUs and memory the site file divides, and reads
// what it measures of itself. Without KVM the latency is that of an emulated machine.
func TestRealtime(t *testing.T) {
	s := start(t, "realtime")
	s.Build("1", "realtime")
	s.MakeSite([]e2e.Machine{e2e.VM(lab.Spec{Name: "rt", CPUs: 2, Memory: 3 << 30})},
		"--platform-cpus", "0", "--huge-pages", "2Mi=64")
	s.Step("discover and install the controller, which measures itself", s.InstallController)
	s.Step("read what it found", s.readLatency)
}

// readLatency demands the division in every place where the kernel keeps it, and a measurement that ran to its end.
// How late the task woke is for people: an emulated processor proves nothing.
func (s *site) readLatency(context.Context) error {
	b, err := os.ReadFile(s.Controller.ConsoleLog())
	if err != nil {
		return err
	}
	console := strings.ReplaceAll(string(b), "\r", "")
	for _, fact := range []struct{ what, pattern string }{
		{"a real-time kernel", `SMP PREEMPT_RT `},
		{"a kernel that says so", `/sys/kernel/realtime:1$`},
		{"two processors", `/sys/devices/system/cpu/online:0-1$`},
		{"systemd on the platform's processor", `/sys/fs/cgroup/init.scope/cpuset.cpus.effective:0$`},
		{"its process, too", `/proc/1/status:Cpus_allowed_list:\s+0$`},
		{"services on the platform's processor", `/sys/fs/cgroup/system.slice/cpuset.cpus.effective:0$`},
		{"a workload that is not bound to it", `/proc/self/status:Cpus_allowed_list:\s+0-1$`},
		{"new interrupts on it", `/proc/irq/default_smp_affinity:0*1$`},
		{"the serial line's interrupt on it", `/proc/irq/4/smp_affinity_list:0$`},
		{"the kernel's work on it", `/sys/devices/virtual/workqueue/cpumask:0*1$`},
		{"huge pages", `/sys/kernel/mm/hugepages/hugepages-2048kB/nr_hugepages:64$`},
		{"huge pages in the sum", `HugePages_Total:\s+64$`},
		{"vfio", `/sys/bus/pci/drivers/vfio-pci$`},
		{"2000 wake-ups on the workload's processor", `T: 0 .*I:10000 C:\s+2000 Min:`},
	} {
		line := regexp.MustCompile(`(?m)^.*` + fact.pattern + `.*$`).FindString(console)
		if line == "" {
			return fmt.Errorf("the console does not tell of %s: want %s", fact.what, fact.pattern)
		}
		fmt.Fprintf(s.Out, "      %s\n", line)
	}
	report := regexp.MustCompile(`Min:\s*(\d+) Act:\s*\d+ Avg:\s*(\d+) Max:\s*(\d+)`).FindStringSubmatch(console)
	if report == nil {
		return fmt.Errorf("cyclictest reported no latency")
	}
	s.Figure("cyclictest on the workload's processor: least, average, worst wake-up latency",
		strings.Join(report[1:], ", ")+" µs")
	bound := len(regexp.MustCompile(`(?m)/proc/irq/\d+/smp_affinity_list:0$`).FindAllString(console, -1))
	all := len(regexp.MustCompile(`(?m)/proc/irq/\d+/smp_affinity_list:`).FindAllString(console, -1))
	s.Figure("interrupts bound to the platform's processor", fmt.Sprintf("%d of %d", bound, all))
	return nil
}
