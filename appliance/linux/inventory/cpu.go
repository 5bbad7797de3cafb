package inventory

import (
	"os"
	"runtime"
	"slices"
	"strings"

	"roost/appliance/api"
)

// relevantFlags returns the CPU flags that determine which workloads a host can run.
func relevantFlags() []string {
	return []string{
		"vmx", "svm", "avx2", "avx512f", "amx_tile", "aes", "sha_ni", "pdpe1gb", "1gb", "constant_tsc", "nonstop_tsc",
		"sgx", "sev_snp", "tdx_host_platform", "hypervisor",
	}
}

func (r reader) cpus(out *api.Inventory) {
	b, _ := os.ReadFile(r.path("proc/cpuinfo")) // without it, the model is unknown
	c := &out.CPU
	c.Architecture = runtime.GOARCH // Debian and Go use the same names for the supported architectures
	for _, line := range strings.Split(string(b), "\n") {
		key, value, _ := strings.Cut(line, ":")
		value = strings.TrimSpace(value)
		switch strings.TrimSpace(key) {
		case "processor": // frozen: key in /proc/cpuinfo
			c.Threads++
		case "model name":
			c.Model = value
		case "microcode":
			c.Microcode = value
		case "flags", "Features":
			if c.Flags == nil {
				c.Flags = flags(value)
			}
		}
	}
	// Unless sysfs has a topology.
	c.Sockets = min(1, c.Threads)
	c.Cores = c.Threads
	r.topology(c)
}

// topology counts the online CPUs in sysfs. /proc/cpuinfo has no sockets on Arm.
func (r reader) topology(c *api.CPUInfo) {
	const base = "sys/devices/system/cpu/"
	sockets := map[string]bool{}
	cores := map[[3]string]bool{}
	threads := 0
	for _, name := range r.names(base) {
		dir := base + name + "/topology/"
		socket := r.text(dir + "physical_package_id")
		if socket == "" || r.text(base+name+"/online") == "0" {
			continue
		}
		// Core IDs repeat on each die of a package, and the two cores of an AMD compute unit are siblings.
		core := [3]string{socket, r.text(dir + "core_id"), r.first(dir+"core_cpus", dir+"thread_siblings")}
		sockets[socket] = true
		cores[core] = true
		threads++
	}
	if threads > 0 {
		c.Sockets = len(sockets)
		c.Cores = len(cores)
		c.Threads = threads
	}
}

func flags(line string) []string {
	have := strings.Fields(line)
	out := []string{}
	for _, flag := range relevantFlags() {
		if slices.Contains(have, flag) {
			out = append(out, flag)
		}
	}
	slices.Sort(out)
	return out
}
