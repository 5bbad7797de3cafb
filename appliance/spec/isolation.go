package spec

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
)

// IsolationAddon returns the name of the kernel add-on that isolates all CPUs but the platform's, or "" if no CPUs are
// to be isolated. The kernel can stop the tick only for CPUs on its command line, which is signed. A release therefore
// has one add-on for each list of platform CPUs that it supports.
func (a CPUAllocation) IsolationAddon() string {
	platform, err := a.Platform.Numbers()
	if !a.Isolate || err != nil {
		return ""
	}
	return "isolate-except-" + strings.ReplaceAll(string(CPUList(platform)), ",", "and") // frozen: recipes have it
}

// IsolationArguments returns the kernel arguments of [CPUAllocation.IsolationAddon]. cpus is the number of CPUs of the
// machine, or 0 if it is unknown. The platform's list must be valid.
//
// nohz_full also offloads RCU callbacks, and confines unbound kernel threads. isolcpus has no flag domain, which would
// end the load balancing of pods and VMs with several CPUs.
func (a CPUAllocation) IsolationArguments(cpus int) []string {
	platform, _ := a.Platform.Numbers()
	last := platform[len(platform)-1]
	gaps, _ := CPUs(fmt.Sprint("0-", last)).Without(a.Platform).Numbers()
	list := string(CPUList(gaps))
	if last+1 != cpus { // N is the kernel's last CPU, and a range must not begin after it
		list = strings.TrimPrefix(fmt.Sprintf("%s,%d-N", list, last+1), ",")
	}
	return []string{"nohz_full=" + list, "isolcpus=managed_irq," + list, "irqaffinity=" + string(CPUList(platform))}
}

func (a CPUAllocation) validateIsolation() error {
	switch {
	case !a.Isolate:
		return nil
	case a.Platform == "":
		return errors.New("cannot isolate CPUs: reserve CPUs for the platform too, such as 0-1")
	case !addonName.MatchString(a.IsolationAddon()):
		return fmt.Errorf("cannot isolate all CPUs but %q: use fewer ranges for the platform", string(a.Platform))
	}
	return nil
}

// CPUList returns the shortest list of CPUs, which must be in ascending order.
func CPUList(cpus []int) CPUs {
	var ranges []string
	for len(cpus) > 0 {
		n := 1
		for n < len(cpus) && cpus[n] == cpus[0]+n {
			n++
		}
		text := strconv.Itoa(cpus[0])
		if n > 1 {
			text += "-" + strconv.Itoa(cpus[n-1])
		}
		ranges = append(ranges, text)
		cpus = cpus[n:]
	}
	return CPUs(strings.Join(ranges, ","))
}
