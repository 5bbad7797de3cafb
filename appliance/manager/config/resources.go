package config

import (
	"fmt"
	"slices"
	"strings"

	"roost/appliance/spec"
)

// Paths for confining systemd's own slices. Pods, VMs and anything that an operator starts with systemd-run --slice
// are in other slices, which may use every CPU.
const (
	unitDir  = "etc/systemd/system/"
	dropIn   = ".d/50-roost.conf"
	tmpfiles = "etc/tmpfiles.d/roost.conf" // sorts after the image's own
)

// resources returns the files with which systemd and systemd-tmpfiles assign CPUs and memory at every boot. Each line
// may fail independently: not every interrupt can be moved, and a container has none of the kernel's files.
func resources(r *spec.Resources) (files []File) {
	var b strings.Builder
	set := func(path, value string) { fmt.Fprintf(&b, "w- %s - - - - %s\n", path, value) }
	if cpus := string(r.CPU.Platform); cpus != "" {
		for _, unit := range []struct{ name, section string }{
			{"init.scope", "Scope"}, {"system.slice", "Slice"}, {"user.slice", "Slice"},
		} {
			files = append(files,
				File{unitDir + unit.name + dropIn, 0o644, "[" + unit.section + "]\nAllowedCPUs=" + cpus + "\n"})
		}
		// The measurement of roost site verify starts on the platform's CPUs, and moves threads to isolated ones.
		files = append(files, File{unitDir + "roost-latency.service" + dropIn, 0o644,
			"[Service]\nSlice=latency.slice\nCPUAffinity=" + cpus + "\n"})
		list, _ := r.CPU.Platform.Numbers() // already validated
		set("/proc/irq/default_smp_affinity", mask(list))
		set("/proc/irq/*/smp_affinity_list", cpus)
		set("/sys/devices/virtual/workqueue/cpumask", mask(list))
	}
	for _, h := range r.HugePages {
		size, _ := h.Bytes() // already validated
		dir := "/sys/kernel/mm/hugepages"
		if h.Node != nil {
			dir = fmt.Sprintf("/sys/devices/system/node/node%d/hugepages", *h.Node)
		}
		set(fmt.Sprintf("%s/hugepages-%dkB/nr_hugepages", dir, size>>10), fmt.Sprint(h.Count))
	}
	if b.Len() > 0 {
		files = append(files, File{tmpfiles, 0o644, b.String()})
	}
	return files
}

// mask formats sorted CPUs in the mask format of cpuset(7): 32-bit hexadecimal words, the highest first.
func mask(cpus []int) string {
	words := make([]uint32, cpus[len(cpus)-1]/32+1)
	for _, n := range cpus {
		words[n/32] |= 1 << (n % 32)
	}
	var text []string
	for _, word := range slices.Backward(words) {
		text = append(text, fmt.Sprintf("%08x", word))
	}
	return strings.Join(text, ",")
}
