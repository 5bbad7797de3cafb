package linux

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"roost/appliance/spec"
)

// IsolatedCPUs returns the online CPUs on which the kernel below root stops the timer tick.
func IsolatedCPUs(root string) []int {
	online := cpuFile(root, "online")
	return slices.DeleteFunc(cpuFile(root, "nohz_full"), func(n int) bool { return !slices.Contains(online, n) })
}

// CheckIsolation returns how the running kernel differs from an allocation that isolates CPUs, or nil.
func CheckIsolation(root string, a spec.CPUAllocation) error {
	if !a.Isolate {
		return nil
	}
	platform, _ := a.Platform.Numbers() // already validated
	want := slices.DeleteFunc(cpuFile(root, "online"), func(n int) bool { return slices.Contains(platform, n) })
	if len(want) == 0 {
		return errors.New("no CPU is isolated, because the platform has all that are online")
	}
	if have := IsolatedCPUs(root); !slices.Equal(have, want) {
		return fmt.Errorf("the isolated CPUs are %s instead of %s",
			cmp.Or(spec.CPUList(have), "none"), spec.CPUList(want))
	}
	line, _ := os.ReadFile(filepath.Join("/", root, "proc/cmdline")) // sysfs does not show managed_irq
	if !isolatesInterrupts(strings.Fields(string(line))) {
		return fmt.Errorf("CPUs %s still get managed interrupts, because isolcpus=managed_irq does not have the list "+
			"of nohz_full", spec.CPUList(want))
	}
	return nil
}

// isolatesInterrupts reports whether kernel arguments keep managed interrupts off the CPUs of nohz_full.
func isolatesInterrupts(arguments []string) bool {
	for _, argument := range arguments {
		if list, found := strings.CutPrefix(argument, "nohz_full="); found { // the kernel uses the first
			return slices.Contains(arguments, "isolcpus=managed_irq,"+list)
		}
	}
	return false
}

// cpuFile reads a list of CPUs from sysfs. A list that is missing, empty or "(null)" has none.
func cpuFile(root, name string) []int {
	text, _ := os.ReadFile(filepath.Join("/", root, "sys/devices/system/cpu", name))
	list, _ := spec.CPUs(strings.TrimSpace(string(text))).Numbers()
	return list
}
